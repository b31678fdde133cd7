# See docs/kubernetes.md for the procedures.

image:
  repository: paxlock
  # Empty: the chart's appVersion. The chart needs 0.16.0 or later.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets.
  pullSecrets: []

# The name of the StatefulSet, and the prefix of the other resources. Empty: derived from the release's name.
fullnameOverride: ""

# Without placement, use 3 or 5. With 0, the cluster stops and keeps its volumes.
replicas: 3

# Stored in the volumes. Change it only for a new cluster, such as the target of a restore. Empty: the name above.
clusterId: ""

# Options of paxlock serve, such as { groups: 4 }. A change restarts the pods one at a time.
options: {}
# More environment variables for the nodes, such as PAXLOCK_HISTORY from a Secret.
extraEnv: []

# Kubernetes cannot change these after the installation.
storage:
  size: 10Gi
  className: ""

# The requests fit three pods on a laptop, and let them survive an overload. In production, request a whole CPU and as much memory as the limit.
resources:
  requests: { cpu: 450m, memory: 512Mi }
  limits: { memory: 2Gi }

# The pods spread evenly over machines and zones. With true, a pod stays Pending rather than share a machine.
requireSeparateMachines: false
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  fsGroup: 10001
  seccompProfile: { type: RuntimeDefault }

networkPolicy:
  enabled: true
  # The peers that may reach the client ports, as in a NetworkPolicy. Empty: all. Only nodes reach the peer port.
  clients: []

# By default, the chart creates a CA and a certificate, which both last ten years.
tls:
  # The names of the trusted CAs that the chart creates. The first one signs.
  authorities: [first]
  # Change it to issue a new certificate.
  revision: 1
  # More DNS names for the certificate, such as that of a load balancer.
  extraHosts: []
  # Or let cert-manager issue the certificate, with a CA for this cluster only: { name: paxlock, kind: Issuer }
  issuerRef: {}
  # Or name your own Secret with tls.crt, tls.key and ca.crt.
  secret: ""
  # With issuerRef or secret: another Secret with ca.crt, if the certificate's Secret lacks a CA.
  caSecret: ""

# The default user. Its password is in the Secret that has the StatefulSet's name; do not edit that Secret.
admin:
  # Your own Secret with the key "password". Empty: the chart generates the password.
  passwordSecret: ""
  # Change it to generate a new password, or to read passwordSecret again.
  revision: 1
  # Set it while clients without an agent still use an earlier password.
  keepOldPasswords: false

# Each application gets a tenant, a user, and the Secret APP-NAME for its sidecar, such as billing-paxlock.
# Removing an application, or setting it to null, deletes its user, but not its keys.
apps: {}
#  billing:
#    # Where the application runs. The namespace must exist.
#    namespace: shop
#    # The defaults. 0 means no limit, and lease is in milliseconds.
#    limits: { locks: 100000, waiters: 10000, bytes: 64Mi, rate: 0, lease: 0 }
#    # As for admin. The passwordSecret is in the namespace of Paxlock.
#    passwordSecret: ""
#    revision: 1
#    keepOldPasswords: false
#    # While the application's locks are in Redis. Set it to null after "paxlock migrate finish".
#    relay:
#      # The Redis master, without a login.
#      url: rediss://redis.shop.svc:6379/0
#      # Your own Secret in the namespace of Paxlock: ca.crt verifies Redis, and tls.crt and tls.key are a client certificate.
#      secret: ""
#      # Change it to read the Secret again.
#      revision: 1

# The time in which a changed Secret reaches every pod. An old password or CA is kept, and a new CA's certificate withheld, this long.
secretDelaySeconds: 120

# The first two need the Prometheus operator.
monitoring:
  podMonitor: false
  alerts: false
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboard: false
  # The labels by which Prometheus selects the PodMonitor and the alerts.
  labels: {}
  # Change it to give the user "prometheus" a new password.
  revision: 1

# Backups contain keys, values and password hashes. Copy them to storage that does not fail with the cluster.
backup:
  enabled: false
  schedule: "17 * * * *"
  keepDays: 7
  storage:
    size: 20Gi
    className: ""
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 2Gi }

# While enabled, a new cluster waits for paxlock restore, backups pause, and a pod for that command runs.
restore:
  enabled: false
  # The claim of a surviving node, to mount at /survivor.
  survivor: ""

# One address for applications without an agent. Unlike a Service, HAProxy closes a failed pod's connections.
haproxy:
  enabled: false
  image: haproxy:lts-alpine
  replicas: 2
  clusterDomain: cluster.local
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 512Mi }

# For an application's chart that depends on this one.
sidecar:
  # The application's Secret, such as billing-paxlock. If it is set, this chart creates no resources.
  secret: ""
  # The application connects to redis://localhost:PORT.
  port: 6379
  metricsPort: 9121
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 256Mi }
