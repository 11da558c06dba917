# docs/operating/kubernetes.md tells how to use this chart.

image:
  # Required: where you have pushed the image, such as registry.example.com/polycast.
  repository: ''
  # A tag, a digest (sha256:…) or TAG@DIGEST. The default is the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

# The cluster is secured unless this is true: members prove who they are, and all traffic is encrypted.
# true: only gossip is encrypted. Every pod and machine that reaches the swarm port can read contents and order deliveries.
# An upgrade of a release that is not secured needs true, or false to secure it.
insecure: null
# With insecure: a secret whose `key` is a line of `polycast keygen`. The chart makes one if this is empty.
# Name your own with Argo CD or `helm template`, which would make a new key at each run.
gossipKeySecret: ''

# setup: each node's container engine asks its agent for images first. undo: sets the engines back. none: leaves them alone.
engines: setup

# These need the right to create a ClusterRole.
nodes:
  # Seeds watch the nodes, so that no delivery waits for one that was deleted.
  forgetDeleted: false
  # The key of a taint with which new nodes start. It is removed once the node's agent is ready.
  startupTaint: ''
  # The age of a node at which the taint is removed in any case.
  taintTimeout: 2m

# Options of all agents and seeds, as in a configuration file: docs/reference/configuration.md.
config: {}
# A secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID or https_proxy.
envSecret: ''
# Volumes and mounts for all agents and seeds, as in a pod: secrets and ConfigMaps with the files that `config` names.
extraVolumes: []
extraVolumeMounts: []
# The nodes' file of trusted authorities, such as /etc/ssl/certs/ca-certificates.crt, for agents and seeds. Every node must have it.
# If this is empty, only agents get their node's authorities, and only with engines=setup.
nodeAuthorities: ''
# The service account of all pods, such as one with an IAM role for S3. The chart creates it if it is given annotations.
# It can read the join tokens, so give it to no other pod. By default only the seeds have an account, which the chart creates.
serviceAccountName: ''
serviceAccountAnnotations: {}
# true: pods resolve the names of services, and depend on the cluster's DNS. false: they use their node's name servers.
# auto: true if `config` has a name with .svc in it.
clusterDns: auto
# A pod is ready once it sees this many live members, itself included, and a seed if there are any. Set 1 for a single node without seeds.
readyMembers: 2
# How long a pod that is replaced waits for its transfers.
drainSeconds: 120
# The port of /metrics and of the probes. Agents open it on their nodes.
metricsPort: 7951
# The agents' other ports on their nodes. The defaults are { gossip: 7946, swarm: 7947, http: 7948, mirror: 5001 }.
# With 5001 the mirror also listens at 501, and engines ask there. Keep any other port of the mirror below 1024.
ports: {}
podAnnotations: {}
podLabels: {}

# For the Prometheus Operator and Grafana: docs/reference/behaviour.md#prometheus-and-grafana.
monitoring:
  podMonitor: false
  # The alert rules. They cover all releases that a Prometheus scrapes.
  rules: false
  # The web address of your copy of this repository, up to /docs. With it each alert gets a runbook_url.
  sourceUrl: ''
  # A ConfigMap with the label grafana_dashboard.
  dashboard: false
  # Labels of these three, by which Prometheus and Grafana select them.
  labels: {}

agents:
  # Options of agents only. Their defaults here are quota: 10% and keep-free: 25%.
  config: {}
  # Further arguments of `polycast image setup`, such as [--runtime, containerd, --registry, ghcr.io].
  setupArgs: []
  # On the node. It stays there when the chart is uninstalled.
  dataDirectory: /var/lib/polycast
  # Directories of the node that deliveries may write. The default is `files` in dataDirectory.
  destRoots: []
  maxUnavailable: 5%
  priorityClassName: system-node-critical
  resources:
    requests:
      cpu: 50m
      # The least limit under which an agent works. Below 512Mi its buffers shrink, and below 384Mi image layers travel whole.
      memory: 192Mi
  nodeSelector:
    kubernetes.io/os: linux
  affinity: {}
  tolerations:
    - operator: Exists

seeds:
  # Two survive the loss of one. 0 needs insecure, and agents then fetch from sources themselves.
  replicas: 2
  config: {}
  # Each seed's volume, for uploads and for files from URLs and buckets. Images stay on the nodes. It is kept when the chart is uninstalled.
  # The default is 10Gi, or the size that the release has. With Argo CD or `helm template`, which cannot look that up, it is 50Gi.
  storage: ''
  storageClassName: ''
  resources:
    requests:
      cpu: 250m
      memory: 256Mi
  nodeSelector:
    kubernetes.io/os: linux
  # By default seeds prefer different nodes and zones.
  affinity: {}
  tolerations: []
