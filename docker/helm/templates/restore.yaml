{{- if and .Values.restore.enabled (not .Values.sidecar.secret) }}
{{- $name := include "paxlock.name" . }}
# An idle pod from which to run paxlock restore.
apiVersion: apps/v1
kind: Deployment
{{ include "paxlock.metadata" (list . "-restore") }}
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: {{ $name }}-restore }
  template:
    metadata:
      labels: { app: {{ $name }}-restore }
    spec:
      {{- include "paxlock.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      containers:
        - name: restore
          {{- include "paxlock.container" . | nindent 10 }}
          workingDir: /backups
          command: [sleep, infinity]
          env: {{- include "paxlock.loginEnv" . | nindent 12 }}
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - { name: backups, mountPath: /backups }
            {{- if .Values.restore.survivor }}
            - { name: survivor, mountPath: /survivor, readOnly: true }
            {{- end }}
            {{- include "paxlock.loginMounts" . | nindent 12 }}
      volumes:
        - name: backups
          {{- if .Values.backup.enabled }}
          persistentVolumeClaim: { claimName: {{ $name }}-backups }
          {{- else if .Values.restore.survivor }}
          {{- fail "restore.survivor needs backup.enabled, for a volume that keeps the copy" }}
          {{- else }}
          emptyDir: {}
          {{- end }}
        {{- with .Values.restore.survivor }}
        - name: survivor
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- include "paxlock.loginVolumes" . | nindent 8 }}
{{- end }}
