{{- if not .Values.sidecar.secret }}
{{- $name := include "paxlock.name" . }}
apiVersion: v1
kind: Service
{{ include "paxlock.metadata" (list . "") }}
spec:
  # Sends clients to ready nodes only. It does not close a failed node's connections, so it is not for Redis libraries.
  selector: { app: {{ $name }} }
  ports:
    - { name: redis, port: 6379 }
    - { name: https, port: 8443 }
---
apiVersion: v1
kind: Service
{{ include "paxlock.metadata" (list . "-nodes") }}
spec:
  # DNS names for peers and clients. Nodes must find each other before they can become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: redis, port: 6379 }
    - { name: peers, port: 16379 }
    - { name: sentinel, port: 26379 }
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "paxlock.metadata" (list . "") }}
spec:
  podSelector:
    matchLabels: { app: {{ $name }} }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: {{ $name }} }
      ports:
        - { port: 16379 }
    - ports:
        - { port: 6379 }
        - { port: 8443 }
        - { port: 26379 }
        {{- range pick .Values.options "cluster-port" "http-port" "redlock-port" }}
        {{- if int . }}
        - { port: {{ int . }} }
        {{- end }}
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector:
            matchExpressions:
              - key: app
                operator: In
                values: [{{ $name }}, {{ $name }}-sync, {{ $name }}-backup, {{ $name }}-restore, {{ $name }}-haproxy]
        {{- range . }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
{{- end }}
{{- end }}
