{{/* Takes the user's name, its values and its Secret. */}}
{{- define "paxlock.login" -}}
{{- $values := index . 1 -}}
name: {{ index . 0 | quote }}
secret: {{ index . 2 | toJson }}
source: {{ if $values.passwordSecret }}{ name: {{ quote $values.passwordSecret }} }{{ else }}null{{ end }}
revision: {{ include "paxlock.text" (dig "revision" 1 $values) | quote }}
keepsOldPasswords: {{ $values.keepOldPasswords | default false }}
{{- end }}

{{/* Takes the application's name and its relay. The schema does not check the URL, because its message would quote a password. */}}
{{- define "paxlock.relay" -}}
{{- $value := printf "apps.%s.relay" (first .) }}
{{- $url := (last .).url | default "" }}
{{- $secret := (last .).secret }}
{{- if not (regexMatch `^rediss?://([\w.-]+|\[[0-9a-fA-F:.]+\])(:[0-9]{1,5})?(/[0-9]*)?$` $url) }}{{ fail (printf "%s.url must be redis[s]://host[:port][/database], with one Redis master and no login" $value) }}{{ end }}
{{- if and $secret (hasPrefix "redis:" $url) }}{{ fail (printf "%s.secret needs a rediss:// URL" $value) }}{{ end -}}
url: {{ quote $url }}
source: {{ if $secret }}{ name: {{ quote $secret }} }{{ else }}null{{ end }}
{{- end }}

{{/* Converts a quantity such as 64Mi. */}}
{{- define "paxlock.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 }}
{{- mul (regexFind "^[0-9]+" . | atoi) (regexFind "[a-zA-Z]*$" . | get $units) }}
{{- end }}

{{/* Takes the context, the command and its settings. */}}
{{- define "paxlock.syncPod" -}}
{{- $ := first . -}}
{{ include "paxlock.pod" $ }}
serviceAccountName: {{ include "paxlock.name" $ }}-sync
containers:
  - name: {{ index . 1 }}
    {{- include "paxlock.container" $ | nindent 4 }}
    args: [kubernetes, {{ index . 1 }}, {{ last . | toJson | quote }}]
    resources:
      requests: { cpu: 10m, memory: 64Mi }
      limits: { memory: 256Mi }
{{- end }}

{{/* The Job's argument, as defined in src/cli/kubernetes/settings.ts. */}}
{{- define "paxlock.syncSettings" -}}
{{- $name := include "paxlock.name" . }}
{{- $namespace := .Release.Namespace -}}
name: {{ $name }}
hash: {{ include "paxlock.hash" . | quote }}
foundingRecord: {{ include "paxlock.foundingRecord" (list . 1) }}
secretDelayMs: {{ mul .Values.secretDelaySeconds 1000 }}
addresses:
  {{- range list 1 2 3 }}
  - rediss://{{ $name }}-{{ . }}.{{ $name }}-nodes.{{ $namespace }}.svc:6379
  {{- end }}
trust: { name: {{ include "paxlock.tlsSecret" . }} }
{{- with include "paxlock.ownSecret" . }}
ownCertificate:
  identity: { name: {{ quote . }} }
  authorities: { name: {{ $.Values.tls.caSecret | default . | quote }} }
certificates: null
{{- else }}
certificates:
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
  {{- $limits := $values.limits | default dict | deepCopy }}
  {{- if kindIs "string" $limits.bytes }}{{ $_ := set $limits "bytes" (include "paxlock.bytes" $limits.bytes | int64) }}{{ end }}
  - limits: {{ toJson $limits }}
    {{- include "paxlock.login" (list $app $values $secret) | nindent 4 }}
    {{- if hasKey $values "relay" }}
    relay: {{- include "paxlock.relay" (list $app $values.relay) | nindent 6 }}
    {{- end }}
  {{- end }}
  {{- if .Values.monitoring.podMonitor }}
  - limits: null
    {{- include "paxlock.login" (list "prometheus" .Values.monitoring (dict "name" (printf "prometheus-%s" $name) "namespace" $namespace)) | nindent 4 }}
  {{- end }}
{{- end }}
