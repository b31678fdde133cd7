{{/* Takes the user's name, its values and its Secret. */}}
{{- define "paxlock.login" -}}
{{- $values := index . 1 -}}
name: {{ index . 0 | quote }}
secret: {{ index . 2 | toJson }}
source: {{ if $values.passwordSecret }}{ name: {{ quote $values.passwordSecret }} }{{ else }}null{{ end }}
revision: {{ include "paxlock.text" (dig "revision" 1 $values) | quote }}
keepsOldPasswords: {{ $values.keepOldPasswords | default false }}
{{- end }}

{{/* The Job's argument, as defined in src/cli/kubernetes/settings.ts. */}}
{{- define "paxlock.syncSettings" -}}
{{- $name := include "paxlock.name" . }}
{{- $namespace := .Release.Namespace -}}
name: {{ $name }}
hash: {{ include "paxlock.hash" . | quote }}
secretDelayMs: {{ mul .Values.secretDelaySeconds 1000 }}
addresses:
  {{- range list 1 2 3 }}
  - rediss://{{ $name }}-{{ . }}.{{ $name }}-nodes.{{ $namespace }}.svc:6379
  {{- end }}
trust: { name: {{ include "paxlock.caSecret" . | quote }} }
certificates:
  {{- if not (or .Values.tls.secret .Values.tls.issuerRef) }}
  store: { name: {{ $name }}-ca }
  authorities:
    {{- range .Values.tls.authorities }}
    - {{ include "paxlock.text" . | quote }}
    {{- end }}
  revision: {{ include "paxlock.text" .Values.tls.revision | quote }}
  hosts: {{ include "paxlock.hosts" . }}
  {{- end }}
admin: {{- include "paxlock.login" (list "default" .Values.admin (dict "name" $name)) | nindent 2 }}
users: {{- if not (or .Values.apps .Values.monitoring.podMonitor) }} []{{ end }}
  {{- range $app, $values := .Values.apps }}
  {{- $secret := dict "name" (printf "%s-%s" (include "paxlock.dnsName" $app) $name) "namespace" ($values.namespace | default $namespace) }}
  - limits: {{ $values.limits | default dict | toJson }}
    {{- include "paxlock.login" (list $app $values $secret) | nindent 4 }}
  {{- end }}
  {{- if .Values.monitoring.podMonitor }}
  - limits: null
    {{- include "paxlock.login" (list "prometheus" .Values.monitoring (dict "name" (printf "prometheus-%s" $name) "namespace" $namespace)) | nindent 4 }}
  {{- end }}
{{- end }}
