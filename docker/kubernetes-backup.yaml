# Hourly backups of the cluster in kubernetes.yaml, kept for seven days. Set `image` as in that file.
# Backups contain keys, values and password hashes. Copy them to storage that does not fail with the cluster.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: paxlock-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 20Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: paxlock-backup
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 1800
      template:
        metadata:
          # With the label of the nodes, the Service would send clients to this pod.
          labels: { app: paxlock-backup }
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            fsGroup: 10001
            seccompProfile: { type: RuntimeDefault }
          automountServiceAccountToken: false
          # The variables of the Service "paxlock", such as PAXLOCK_PORT, are not options.
          enableServiceLinks: false
          containers:
            - name: backup
              image: paxlock
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              workingDir: /backups
              # Only a verified backup gets its final name, and the newest one is never deleted to make room.
              command:
                - sh
                - -ec
                - |
                  rm -f unverified .*.partial
                  set -- paxlock-*.backup
                  file="paxlock-$(date -u +%Y%m%dT%H%M%SZ).backup"
                  until output=$(paxlock backup unverified --address rediss://paxlock:6379 2>&1); do
                    echo "$output" >&2
                    echo "$output" | grep -q 'cannot write unverified: the disk' || exit 1
                    [ $# -gt 1 ] || exit 1
                    echo "the volume is full: deleting $1" >&2
                    rm "$1"
                    shift
                  done
                  echo "$output"
                  paxlock backup --verify unverified
                  mv unverified "$file"
                  find paxlock-*.backup -mtime +6 -delete
              env:
                - { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock/password }
                - { name: PAXLOCK_TLS_CA_CERT_FILE, value: /etc/paxlock-tls/ca.crt }
              resources:
                requests: { cpu: 500m, memory: 2Gi }
                limits: { memory: 2Gi }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: password, mountPath: /etc/paxlock, readOnly: true }
                - { name: ca, mountPath: /etc/paxlock-tls, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: paxlock-backups }
            - name: password
              secret: { secretName: paxlock }
            - name: ca
              secret: { secretName: paxlock-tls, items: [{ key: ca.crt, path: ca.crt }] }
