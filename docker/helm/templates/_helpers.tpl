{{/* Helm removes a null only if the chart has a default for that key. */}}
{{- define "paxlock.dropNulls" -}}
{{- range $key, $value := . }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $ $key }}{{ else if kindIs "map" $value }}{{ include "paxlock.dropNulls" $value }}{{ end }}
{{- end }}
{{- end }}

{{/* Every template includes this first, so it also prepares the values. A Service's name starts with a letter and has no dot. */}}
{{- define "paxlock.name" -}}
{{- include "paxlock.dropNulls" (omit .Values "global") }}
{{- if not .Values.enabled | and (hasKey .Values "enabled") }}{{ fail "enabled=false works only as the condition of a dependency" }}{{ end }}
{{- $name := .Release.Name | replace "." "-" }}
{{- if regexMatch "^[0-9]" $name }}{{ $name = print "paxlock-" $name }}{{ else if not (contains "paxlock" $name) }}{{ $name = print $name "-paxlock" }}{{ end }}
{{- $name = .Values.fullnameOverride | default $name }}
{{- if gt (len $name) 40 }}{{ fail (printf "the name %s has more than 40 characters; set fullnameOverride" $name) }}{{ end }}
{{- $name }}
{{- end }}

{{- define "paxlock.clusterId" -}}
{{ .Values.clusterId | default (include "paxlock.name" .) }}
{{- end }}

{{/* Turns a name of Paxlock into a part of a Kubernetes name. */}}
{{- define "paxlock.dnsName" -}}
{{ . | lower | replace "_" "-" }}
{{- end }}

{{/* Takes the context and a pod's ordinal. */}}
{{- define "paxlock.foundingRecord" -}}
{{ include "paxlock.name" (first .) }}-{{ last . }}-founded-{{ include "paxlock.clusterId" (first .) | include "paxlock.dnsName" }}
{{- end }}

{{/* Helm would print a large number with an exponent. */}}
{{- define "paxlock.text" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- define "paxlock.labels" -}}
app: {{ include "paxlock.name" . }}
app.kubernetes.io/name: paxlock
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Takes the context and a suffix for the name. */}}
{{- define "paxlock.metadata" -}}
{{- $ := first . -}}
metadata:
  name: {{ include "paxlock.name" $ }}{{ last . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "paxlock.labels" $ | nindent 4 }}
{{- end }}

{{/* Annotations for a resource that must last as long as the nodes' volumes. */}}
{{- define "paxlock.keep" -}}
{ helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false" }
{{- end }}

{{/* A Job runs only once, so its name includes this. Helm keeps the Job of a failed upgrade, hence the revision, which is always 1 in `helm template`. */}}
{{- define "paxlock.hash" -}}
{{ list .Values .Chart.Version .Chart.AppVersion .Release.Revision | toJson | sha256sum | trunc 10 }}
{{- end }}

{{/* Takes a Job's name and its pods' label. Kubernetes refuses to replace a Job whose selector it has generated. */}}
{{- define "paxlock.jobSelector" -}}
{{- $labels := dict "app" (last .) "paxlock/job" (first .) | toJson -}}
manualSelector: true
selector:
  matchLabels: {{ $labels }}
template:
  metadata:
    labels: {{ $labels }}
{{- end }}

{{- define "paxlock.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities: { drop: [ALL] }
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "paxlock.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (include "paxlock.text" (.Values.image.tag | default .Chart.AppVersion)) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
# Shows the reason for an exit in `kubectl describe pod`.
terminationMessagePolicy: FallbackToLogsOnError
{{ include "paxlock.containerSecurity" . }}
{{- end }}

{{- define "paxlock.pod" -}}
securityContext: {{ toJson .Values.podSecurityContext }}
# The variables of the Service "paxlock", such as PAXLOCK_PORT, are not options.
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* Takes the context and the pods' label. */}}
{{- define "paxlock.spread" -}}
{{- $selector := dict "matchLabels" (dict "app" (last .)) | toJson -}}
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    nodeTaintsPolicy: Honor
    labelSelector: {{ $selector }}
  # With DoNotSchedule, a machine without a zone could run no pod.
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {{ $selector }}
{{- if (first .).Values.requireSeparateMachines }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {{ $selector }}
{{- end }}
{{- end }}

{{- define "paxlock.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ quote .size }} }
{{- end }}

{{/* The Secret with the operator's certificate, or an empty string if the chart issues it. */}}
{{- define "paxlock.ownSecret" -}}
{{- $tls := .Values.tls }}
{{- if and $tls.secret $tls.issuerRef }}{{ fail "set only one of tls.secret and tls.issuerRef" }}{{ end }}
{{- if and $tls.secret $tls.extraHosts }}{{ fail "tls.extraHosts has no effect with tls.secret; add the names to that certificate" }}{{ end }}
{{- if and (or $tls.secret $tls.issuerRef) (gt (len $tls.authorities) 1) }}{{ fail "tls.authorities lists the chart's own CAs; with your own certificate, use tls.caSecret" }}{{ end }}
{{- if and $tls.caSecret (not (or $tls.secret $tls.issuerRef)) }}{{ fail "tls.caSecret needs tls.secret or tls.issuerRef" }}{{ end }}
{{- if $tls.issuerRef }}{{ include "paxlock.name" . }}-cert-manager{{ else }}{{ $tls.secret | default "" }}{{ end }}
{{- end }}

{{/* The Secret that the pods mount. It has a copy of the operator's certificate, which changes only after the CAs. */}}
{{- define "paxlock.tlsSecret" -}}
{{ include "paxlock.name" . }}-tls{{ if include "paxlock.ownSecret" . }}-in-use{{ end }}
{{- end }}

{{/* The names in the certificate, as a JSON list. Clients reject a wildcard for a name with two labels. */}}
{{- define "paxlock.hosts" -}}
{{- $name := include "paxlock.name" . }}
{{- $domain := printf "%s.svc" .Release.Namespace }}
{{- $hosts := list "localhost" $name (printf "%s.%s" $name $domain) (printf "%s-haproxy.%s" $name $domain) (printf "*.%s-nodes.%s" $name $domain) }}
{{- range until (int (max 9 .Values.replicas)) }}
{{- $hosts = append $hosts (printf "%s-%d.%s-nodes" $name (add1 .) $name) }}
{{- end }}
{{- concat $hosts .Values.tls.extraHosts | toJson }}
{{- end }}

{{/* The administrator's password and the CAs. A pod waits until the Job has written these keys. */}}
{{- define "paxlock.loginVolumes" -}}
- name: password
  secret: { secretName: {{ include "paxlock.name" . }}, items: [{ key: password, path: password }] }
- name: ca
  secret: { secretName: {{ include "paxlock.tlsSecret" . | quote }}, items: [{ key: ca.crt, path: ca.crt }] }
{{- end }}

{{- define "paxlock.loginMounts" -}}
- { name: password, mountPath: /etc/paxlock, readOnly: true }
- { name: ca, mountPath: /etc/paxlock-tls, readOnly: true }
{{- end }}

{{- define "paxlock.loginEnv" -}}
- { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock/password }
- { name: PAXLOCK_TLS_CA_CERT_FILE, value: /etc/paxlock-tls/ca.crt }
{{- end }}

{{/* A ServiceAccount, bound to the Role of the same name. Takes the context and a suffix for the name. */}}
{{- define "paxlock.account" -}}
{{- $ := index . 0 }}
{{- $metadata := include "paxlock.metadata" (list $ (index . 1)) }}
{{- $name := print (include "paxlock.name" $) (index . 1) -}}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace | quote }} }]
{{- end }}
