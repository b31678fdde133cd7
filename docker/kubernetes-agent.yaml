# An application with an agent as its sidecar, for Kubernetes 1.29 or later. Copy the agent and its volume to your pod.
#   kubectl create secret generic billing-paxlock --from-file=app-billing/password --from-file=app-billing/ca.pem
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
spec:
  selector:
    matchLabels: { app: billing }
  template:
    metadata:
      labels: { app: billing }
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile: { type: RuntimeDefault }
      # A native sidecar starts before the application, and stops after it.
      initContainers:
        - name: paxlock-agent
          restartPolicy: Always
          image: paxlock
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          # Replace "default" with the namespace of Paxlock.
          args:
            - agent
            - --address=rediss://paxlock-1.paxlock-nodes.default.svc:6379
            - --address=rediss://paxlock-2.paxlock-nodes.default.svc:6379
            - --address=rediss://paxlock-3.paxlock-nodes.default.svc:6379
            # Add --cluster-identity with the value in app-billing/agent.conf.
            - --user=billing
            - --metrics-address=:9121
          ports:
            - { name: agent-metrics, containerPort: 9121 }
          env:
            - { name: PAXLOCK_BIND, value: 127.0.0.1 }
            - { name: PAXLOCK_PORT, value: "6379" }
            - { name: PAXLOCK_TLS_CA_CERT_FILE, value: /etc/paxlock-agent/ca.pem }
            - { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock-agent/password }
          # The application starts once this succeeds. Add no liveness probe: a restart closes every connection.
          startupProbe:
            httpGet: { path: /readyz, port: 9121 }
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 400
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: paxlock, mountPath: /etc/paxlock-agent, readOnly: true }
      containers:
        - name: billing
          image: billing
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          env:
            - { name: REDIS_URL, value: "redis://localhost:6379" }
      volumes:
        - name: paxlock
          secret: { secretName: billing-paxlock }
