{{- if not .Values.sidecar.secret }}
{{- $name := include "paxlock.name" . }}
{{- $clusterId := include "paxlock.clusterId" . }}
{{- $peers := list }}
{{- $records := list }}
{{- range list 1 2 3 }}
{{- $peers = append $peers (printf "%d=%s-%d.%s-nodes:16379" . $name . $name) }}
{{- $records = append $records (include "paxlock.foundingRecord" (list $ .)) }}
{{- end }}
{{- /* The options that the chart sets. Every port uses TLS. */}}
{{- $own := dict
  "cluster-id" $clusterId
  "peers" (join "," $peers)
  "peer-address" (printf "$(POD_NAME).%s-nodes:16379" $name)
  "peer-bind" "*:16379"
  "auto-join" (printf "%s:6379" $name)
  "port" "0"
  "tls-port" "6379"
  "sentinel-port" "26379"
  "https-port" "8443"
  "tls-auth-clients" "no"
  "tls-cert-file" "/etc/paxlock-node/tls.crt"
  "tls-key-file" "/etc/paxlock-node/tls.key"
  "peer-tls-cert" "/etc/paxlock-node/tls.crt"
  "peer-tls-key" "/etc/paxlock-node/tls.key"
  "peer-tls-ca" "/etc/paxlock-tls/ca.crt"
}}
{{- $reserved := concat (keys $own) (list "bind" "bootstrap" "dir" "https-auth-clients" "join" "node-id" "requirepass" "requirepass-file" "tls-ca-cert-file") }}
{{- range $option, $_ := .Values.options }}
{{- if has $option $reserved }}{{ fail (printf "options.%s is reserved for the chart" $option) }}{{ end }}
{{- end }}
{{- /* Sentinel clients and agents receive this name, which resolves in every namespace. */}}
{{- $options := dict "announce-host" (printf "$(POD_NAME).%s-nodes.%s.svc" $name .Release.Namespace) "zone" "$(POD_ZONE)" }}
{{- range list .Values.options $own }}{{ range $option, $value := . }}{{ $_ := set $options $option $value }}{{ end }}{{ end }}
{{ include "paxlock.account" (list . "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "paxlock.metadata" (list . "") }}
rules:
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $name }}] }
  - { apiGroups: [""], resources: [namespaces], verbs: [get], resourceNames: [{{ quote .Release.Namespace }}] }
  - { apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: {{ toJson $records }} }
  # RBAC cannot limit this verb to some names.
  - { apiGroups: [""], resources: [configmaps], verbs: [create] }
---
# Not in the pods' template, so that ending a restore restarts nothing.
apiVersion: v1
kind: ConfigMap
{{ include "paxlock.metadata" (list . "") }}
data:
  PAXLOCK_BOOTSTRAP: {{ ternary "restore" "no" .Values.restore.enabled | quote }}
  PAXLOCK_CLUSTER_ID: {{ quote $clusterId }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "paxlock.metadata" (list . "") }}
spec:
  # A pod counts as available only once it has caught up and votes.
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }} }
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "paxlock.metadata" (list . "") }}
  annotations: { paxlock/values-hash: {{ include "paxlock.hash" . | quote }} }
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  ordinals: { start: 1 }
  # Start all pods together, because a single node never becomes ready.
  podManagementPolicy: Parallel
  # During a rolling update, gives clients time to reconnect before the next node stops.
  minReadySeconds: 10
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: {{ merge (include "paxlock.labels" . | fromYaml) .Values.podLabels | toJson }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "paxlock.pod" . | nindent 6 }}
      {{- include "paxlock.spread" (list . $name) | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      # A node normally stops within seconds. This is how long preStop can protect the majority.
      terminationGracePeriodSeconds: 600
      containers:
        - name: paxlock
          {{- include "paxlock.container" . | nindent 10 }}
          args: [kubernetes, serve]
          envFrom:
            - configMapRef: { name: {{ $name }} }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # Kubernetes 1.35 copies this label from the machine. Without it, the node has no zone.
            - name: POD_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            {{- include "paxlock.loginEnv" . | nindent 12 }}
            {{- range $option, $value := $options }}
            - { name: PAXLOCK_{{ $option | upper | replace "-" "_" }}, value: {{ include "paxlock.text" $value | quote }} }
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: peers, containerPort: 16379 }
            - { name: sentinel, containerPort: 26379 }
            - { name: https, containerPort: 8443 }
          lifecycle:
            # A rolling update and a lower replica count both ignore the disruption budget.
            preStop:
              exec:
                command: [paxlock, kubernetes, before-stop]
          startupProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: "/readyz?voting=true", port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          # Without subPath, new passwords and certificates reach the running container.
          volumeMounts:
            - { name: data, mountPath: /var/lib/paxlock }
            - { name: tls, mountPath: /etc/paxlock-node, readOnly: true }
            {{- include "paxlock.loginMounts" . | nindent 12 }}
      volumes:
        - name: tls
          secret:
            secretName: {{ include "paxlock.tlsSecret" . | quote }}
            items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
        {{- include "paxlock.loginVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec: {{- include "paxlock.claim" .Values.storage | nindent 8 }}
{{- end }}
