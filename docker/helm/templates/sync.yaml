{{- if not .Values.sidecar.secret }}
{{- $name := include "paxlock.name" . }}
{{- $settings := include "paxlock.syncSettings" . | fromYaml }}
{{- $written := list $name }}
{{- if $settings.certificates }}{{ $written = concat $written (list $settings.trust.name $settings.certificates.store.name) }}{{ end }}
{{- $created := list (print $name "-store") }}
{{- $read := list (print $name "-tls-in-use") }}
{{- with $settings.ownCertificate }}
{{- $created = append $created $settings.trust.name }}
{{- $read = list .identity.name .authorities.name }}
{{- end }}
{{- $job := printf "%s-sync-%s" $name $settings.hash }}
{{- range append $settings.users $settings.admin }}{{ with .source }}{{ $read = append $read .name }}{{ end }}{{ end }}
{{- range $settings.users }}{{ with dig "relay" "source" nil . }}{{ $read = append $read .name }}{{ end }}{{ end }}
{{- $pods := list }}
{{- range until (int (max 3 .Values.replicas)) }}{{ $pods = append $pods (printf "%s-%d" $name (add1 .)) }}{{ end }}
{{- /* The Job fills these Secrets, and keeps their contents in a Secret that is not rendered. Random values in a template would change each time that it is rendered. */}}
{{- range $written }}
apiVersion: v1
kind: Secret
{{ include "paxlock.metadata" (list $ (trimPrefix $name .)) }}
  annotations: {{ include "paxlock.keep" $ }}
---
{{- end }}
{{- $owners := dict }}
{{- range $settings.users }}
{{- /* Sidecars that shared a Secret would log in to the wrong tenant. */}}
{{- $key := printf "%s/%s" .secret.namespace .secret.name }}
{{- if hasKey $owners $key }}{{ fail (printf "the users %s and %s would share the Secret %s; rename one in apps" (get $owners $key) .name $key) }}{{ end }}
{{- $_ := set $owners $key .name }}
{{- $metadata := dict "name" .secret.name "namespace" .secret.namespace "labels" (include "paxlock.labels" $ | fromYaml) }}
{{- $role := printf "%s-sync-%s" $name .secret.name }}
apiVersion: v1
kind: Secret
metadata: {{ toJson $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ set $metadata "name" $role | toJson }}
rules:
  - { apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: [{{ quote .secret.name }}] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $role }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}-sync, namespace: {{ quote $.Release.Namespace }} }]
---
{{- end }}
{{ include "paxlock.account" (list . "-sync") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "paxlock.metadata" (list . "-sync") }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}] }
  - { apiGroups: [batch], resources: [jobs], verbs: [get], resourceNames: [{{ $job }}] }
  - { apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: [{{ $settings.foundingRecord }}] }
  - { apiGroups: [""], resources: [secrets], verbs: [get, patch, create], resourceNames: {{ toJson $created }} }
  - { apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }} }
  - { apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: {{ toJson $written }} }
  - { apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ uniq $read | toJson }} }
---
apiVersion: batch/v1
kind: Job
{{ include "paxlock.metadata" (list . (print "-sync-" $settings.hash)) }}
spec:
  # Exit code 2 means that the values cannot be applied.
  podFailurePolicy:
    rules:
      - { action: FailJob, onExitCodes: { operator: In, values: [2] } }
      - { action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: "True" }] }
  {{- include "paxlock.jobSelector" (list $job (print $name "-sync")) | nindent 2 }}
    spec:
      {{- include "paxlock.syncPod" (list . "sync" $settings) | nindent 6 }}
      restartPolicy: Never
---
apiVersion: apps/v1
kind: Deployment
{{ include "paxlock.metadata" (list . "-watch") }}
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: {{ $name }}-sync, paxlock/command: watch }
  template:
    metadata:
      labels: { app: {{ $name }}-sync, paxlock/command: watch }
    spec: {{- include "paxlock.syncPod" (list . "watch" $settings) | nindent 6 }}
{{- with .Values.tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "paxlock.metadata" (list $ "") }}
spec:
  secretName: {{ include "paxlock.ownSecret" $ }}
  issuerRef: {{ toJson . }}
  commonName: {{ $name }}
  dnsNames: {{ include "paxlock.hosts" $ }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
{{- end }}
{{- end }}
