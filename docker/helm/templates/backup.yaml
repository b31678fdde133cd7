{{- if and .Values.backup.enabled (not .Values.sidecar.secret) }}
{{- $name := include "paxlock.name" . }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backups
  namespace: {{ quote .Release.Namespace }}
  # With the label of the nodes, deleting their claims would delete the backups too.
  labels: { app: {{ $name }}-backup }
  annotations: {{ include "paxlock.keep" . }}
spec: {{- include "paxlock.claim" .Values.backup.storage | nindent 2 }}
---
# Many storage classes bind a claim only for a pod, and `helm --wait` would wait for the first backup.
apiVersion: batch/v1
kind: Job
{{ include "paxlock.metadata" (list . (print "-volume-" (include "paxlock.hash" .))) }}
spec:
  {{- include "paxlock.jobSelector" (list (print $name "-volume-" (include "paxlock.hash" .)) (print $name "-volume")) | nindent 2 }}
    spec:
      {{- include "paxlock.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: bind
          {{- include "paxlock.container" . | nindent 10 }}
          command: [ls, /backups]
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 32Mi }
          volumeMounts:
            - { name: backups, mountPath: /backups }
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: {{ $name }}-backups }
---
apiVersion: batch/v1
kind: CronJob
{{ include "paxlock.metadata" (list . "-backup") }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ or .Values.restore.enabled (eq (int .Values.replicas) 0) }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 1800
      template:
        metadata:
          # With the label of the nodes, the Service would send clients to this pod.
          labels: { app: {{ $name }}-backup }
        spec:
          {{- include "paxlock.pod" . | nindent 10 }}
          automountServiceAccountToken: false
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "paxlock.container" . | nindent 14 }}
              workingDir: /backups
              # Only a verified backup gets its final name, and the newest one is never deleted to make room.
              command:
                - sh
                - -ec
                - |
                  rm -f unverified .*.partial
                  set -- paxlock-*.backup
                  file="paxlock-$(date -u +%Y%m%dT%H%M%SZ).backup"
                  until output=$(paxlock backup unverified --address rediss://{{ $name }}:6379 2>&1); do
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
                  find paxlock-*.backup -mtime +{{ sub .Values.backup.keepDays 1 }} -delete
              env: {{- include "paxlock.loginEnv" . | nindent 16 }}
              resources: {{ toJson .Values.backup.resources }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                {{- include "paxlock.loginMounts" . | nindent 16 }}
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: {{ $name }}-backups }
            {{- include "paxlock.loginVolumes" . | nindent 12 }}
{{- end }}
