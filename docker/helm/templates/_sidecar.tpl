{{/* An item for the initContainers of an application's pod. It starts before the application, and stops after it. */}}
{{- define "paxlock.sidecar" -}}
{{- $sidecar := .Values.sidecar -}}
- name: paxlock-agent
  restartPolicy: Always
  {{- include "paxlock.container" . | nindent 2 }}
  args:
    - agent
    - --config=/etc/paxlock-agent/agent.conf
    - --bind=127.0.0.1
    - --port={{ $sidecar.port }}
    - --metrics-address=:{{ $sidecar.metricsPort }}
    - --nodes-file=/var/lib/paxlock/known-nodes.json
  ports:
    - { name: agent-metrics, containerPort: {{ $sidecar.metricsPort }} }
  # The application starts once this succeeds. A restart would not help while the cluster is down.
  startupProbe:
    httpGet: { path: /readyz, port: {{ $sidecar.metricsPort }} }
    periodSeconds: 1
    timeoutSeconds: 3
    failureThreshold: 86400
  # A restart closes every connection, so this fails only if the agent is frozen, and not if its cluster is down.
  livenessProbe:
    httpGet: { path: /livez, port: {{ $sidecar.metricsPort }} }
    periodSeconds: 4
    timeoutSeconds: 3
    failureThreshold: 3
    terminationGracePeriodSeconds: 1
  resources: {{ toJson $sidecar.resources }}
  volumeMounts:
    - { name: paxlock-agent, mountPath: /etc/paxlock-agent, readOnly: true }
    - { name: paxlock-agent-state, mountPath: /var/lib/paxlock }
{{- end }}

{{/* Items for the volumes of the same pod. It waits until the Job has created the user and written these keys. */}}
{{- define "paxlock.sidecarVolumes" -}}
{{- $secret := required "set sidecar.secret to the application's Secret, such as billing-paxlock" .Values.sidecar.secret -}}
- name: paxlock-agent
  projected:
    sources:
      - secret:
          name: {{ quote $secret }}
          items:
            - { key: agent.conf, path: agent.conf }
            - { key: password, path: password }
            - { key: ca.pem, path: ca.pem }
      # Only the Secret of an application with a relay can have these keys.
      - secret:
          name: {{ quote $secret }}
          optional: true
          items:
            - { key: relay-ca.pem, path: relay-ca.pem }
            - { key: relay.pem, path: relay.pem }
            - { key: relay.key, path: relay.key }
- name: paxlock-agent-state
  emptyDir: {}
{{- end }}
