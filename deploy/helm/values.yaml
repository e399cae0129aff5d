# The values of the chart, and their defaults. See docs/operate/kubernetes.md.

# Required: an existing secret with the keys peer-secret and password.
existingSecret: ""

image:
  repository: holdfast
  tag: "" # empty = the chart's version
  pullPolicy: "" # empty = the default of Kubernetes
  pullSecrets: [] # names

hooks:
  image: "" # for the jobs and the lookup of the zone, which need kubectl; empty = the image of the nodes

# The voters of the first shard. Remove members before you lower it.
replicas: 3

shards:
  replicas: 0 # idle pods, three for each further shard
  serveClients: false # whether the service also selects them; an idle pod is then unready

service:
  type: ClusterIP
  ipFamilyPolicy: "" # PreferDualStack gives it an IPv4 and an IPv6 address; empty = the cluster's first family
  annotations: {}

# The IDs with which all containers run. With "" for both, the platform must assign a user and an fsGroup, as OpenShift
# does. A new user can read existing volumes only if the group changes too.
runAs:
  user: 999
  group: 999

# The volume of each pod. Kubernetes does not allow a later change of these values.
storage:
  size: 10Gi
  className: "" # empty = the default class

# An eighth of the memory limit is for keys. The largest values and scripts need about 2Gi.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

tls:
  existingSecret: "" # with the keys tls.crt and tls.key; empty = no TLS
  caSecret: "" # another secret, whose key ca.crt has the trusted CAs; empty = the name above with the suffix -trust
  clients: true # whether all ports for clients, and the HTTP port, use TLS
  clientCertificates: "no" # the setting tls-auth-clients: "yes", "optional" or "no"
  replication: "yes" # the setting tls-replication: "yes", "optional" or "no"

archive:
  url: "" # s3://BUCKET/PREFIX
  endpoint: "" # empty = Amazon S3
  region: ""
  existingSecret: "" # with the keys access-key and secret-key; empty = the role of the service account
  existingClaim: "" # instead of url: a ReadWriteMany volume that runAs.user can write
  encryptionSecret: "" # with the key archive.key

zones:
  enabled: false # spreads the pods over the zones, and gives each node its setting `zone`
  topologyKey: topology.kubernetes.io/zone
  whenUnsatisfiable: DoNotSchedule

monitoring:
  podMonitor: false # for the Prometheus Operator; requires the key metrics-password in existingSecret
  rules: false # the alerts, which cover all clusters, so enable them in one release
  dashboard: false # a ConfigMap for the sidecar of Grafana
  labels: {} # of these three, so that your Prometheus selects them

# Settings of each node, such as `maxclients: 20000`. A change restarts the pods.
settings: {}

# Settings for CONFIG SET, such as `maxmemory: 2gb`. One that you remove here keeps its value in the cluster.
clusterSettings: {}

serviceAccount:
  create: true
  annotations: {}

# These have the format of Kubernetes.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
