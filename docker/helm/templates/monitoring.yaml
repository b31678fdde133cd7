{{- if not .Values.sidecar.secret }}
{{- $name := include "paxlock.name" . }}
{{- $monitoring := .Values.monitoring }}
{{- $metadata := dict "name" $name "namespace" .Release.Namespace "labels" (merge (include "paxlock.labels" . | fromYaml) $monitoring.labels) }}
{{- $job := printf "paxlock/%s/%s" .Release.Namespace $name }}
{{- if $monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson $metadata }}
spec:
  selector:
    matchLabels: { app: {{ $name }} }
  podMetricsEndpoints:
    - port: https
      scheme: https
      interval: 15s
      basicAuth:
        username: { name: prometheus-{{ $name }}, key: username }
        password: { name: prometheus-{{ $name }}, key: password }
      tlsConfig:
        serverName: {{ $name }}
        ca:
          secret: { name: prometheus-{{ $name }}, key: ca.pem }
      relabelings:
        # The alerts need one job for each cluster, with a name that starts with "paxlock".
        - { action: replace, targetLabel: job, replacement: {{ $job }} }
        # A pod's address changes at each restart.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if $monitoring.alerts }}
{{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- /* With a known job, the alert also covers pods that never ran, and ends with the release. */}}
{{- range (first $alerts.groups).rules }}
{{- if and $monitoring.podMonitor (eq .alert "PaxlockClusterDown") }}
{{- $_ := set . "expr" (printf "absent(paxlock_info{job=%q,namespace=%q})" $job $.Release.Namespace) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "paxlock.metadata" (list . "-dashboard") }}
    grafana_dashboard: "1"
data:
  paxlock.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
{{- end }}
