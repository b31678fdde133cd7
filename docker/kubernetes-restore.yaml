# An idle pod from which to run paxlock restore: see docs/backup.md. Set `image` as in kubernetes.yaml.
apiVersion: v1
kind: Pod
metadata:
  name: paxlock-restore
spec:
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    fsGroup: 10001
    seccompProfile: { type: RuntimeDefault }
  automountServiceAccountToken: false
  # The variables of the Service "paxlock", such as PAXLOCK_PORT, are not options.
  enableServiceLinks: false
  containers:
    - name: restore
      image: paxlock
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      workingDir: /backups
      command: [sleep, infinity]
      env:
        - { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock/password }
        - { name: PAXLOCK_TLS_CA_CERT_FILE, value: /etc/paxlock-tls/ca.crt }
      volumeMounts:
        - { name: backups, mountPath: /backups }
        - { name: password, mountPath: /etc/paxlock, readOnly: true }
        - { name: ca, mountPath: /etc/paxlock-tls, readOnly: true }
        # - { name: survivor, mountPath: /survivor, readOnly: true }
  volumes:
    - name: backups
      persistentVolumeClaim: { claimName: paxlock-backups }
    - name: password
      secret: { secretName: paxlock }
    - name: ca
      secret: { secretName: paxlock-tls, items: [{ key: ca.crt, path: ca.crt }] }
    # - name: survivor
    #   persistentVolumeClaim: { claimName: data-paxlock-3 }
