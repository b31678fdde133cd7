{{- if and .Values.haproxy.enabled (not .Values.sidecar.secret) }}
{{- $name := include "paxlock.name" . }}
{{- $metadata := include "paxlock.metadata" (list . "-haproxy") }}
{{- $config := .Files.Get "files/haproxy.cfg" }}
apiVersion: v1
kind: ConfigMap
{{ $metadata }}
data:
  haproxy.cfg: {{ quote $config }}
---
apiVersion: v1
kind: Service
{{ $metadata }}
spec:
  selector: { app: {{ $name }}-haproxy }
  ports:
    - { name: redis, port: 6379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ $metadata }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }}-haproxy }
---
apiVersion: apps/v1
kind: Deployment
{{ $metadata }}
spec:
  replicas: {{ .Values.haproxy.replicas }}
  selector:
    matchLabels: { app: {{ $name }}-haproxy }
  template:
    metadata:
      labels: { app: {{ $name }}-haproxy }
      annotations: { paxlock/files-hash: {{ sha256sum $config | quote }} }
    spec:
      {{- include "paxlock.pod" . | nindent 6 }}
      {{- include "paxlock.spread" (list . (print $name "-haproxy")) | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: haproxy
          image: {{ quote .Values.haproxy.image }}
          {{- include "paxlock.containerSecurity" . | nindent 10 }}
          # HAProxy reads the CAs only when it starts or reloads.
          # Without -n, HAProxy sizes its memory by the container's open-file limit, which can be a billion.
          command:
            - sh
            - -c
            - |
              loaded=$(cat "$PAXLOCK_CA")
              while sleep 5; do
                latest=$(cat "$PAXLOCK_CA") && [ "$latest" != "$loaded" ] && kill -USR2 1 && loaded=$latest
              done &
              exec haproxy -W -db -n 10000 -f /usr/local/etc/haproxy/haproxy.cfg
          env:
            {{- range list 1 2 3 }}
            # HAProxy ignores the DNS search path, so this name includes the cluster's domain.
            - { name: PAXLOCK_NODE{{ . }}, value: "{{ $name }}-{{ . }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc.{{ $.Values.haproxy.clusterDomain }}:6379" }
            - { name: PAXLOCK_HTTP{{ . }}, value: "8443" }
            {{- end }}
            - { name: PAXLOCK_CA, value: /etc/paxlock-tls/ca.crt }
          readinessProbe:
            tcpSocket: { port: 6379 }
          resources: {{ toJson .Values.haproxy.resources }}
          volumeMounts:
            - { name: config, mountPath: /usr/local/etc/haproxy, readOnly: true }
            - { name: ca, mountPath: /etc/paxlock-tls, readOnly: true }
      volumes:
        - name: config
          configMap: { name: {{ $name }}-haproxy }
        - name: ca
          secret: { secretName: {{ include "paxlock.tlsSecret" . | quote }}, items: [{ key: ca.crt, path: ca.crt }] }
{{- end }}
