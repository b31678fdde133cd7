apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counter
spec:
  serviceName: counter
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: counter }
  template:
    metadata:
      labels: { app: counter }
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      initContainers:
        {{- include "paxlock.sidecar" .Subcharts.paxlock | nindent 8 }}
      volumes:
        {{- include "paxlock.sidecarVolumes" .Subcharts.paxlock | nindent 8 }}
      containers:
        - name: counter
          image: paxlock:a
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          workingDir: /opt/paxlock
          command: [node, --input-type=module, --eval, {{ quote .Values.program }}]
