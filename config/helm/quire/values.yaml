# See docs/kubernetes.md. Keep your own values in a file, and pass it to each `helm upgrade`.

# Required: the image that you have built from Quire's Dockerfile, with its tag.
image: ""
imagePullSecrets: []

# Empty: as many as are installed, or else 3. Before you lower this, remove the last members with
# `quire cluster remove`. Afterwards delete their volume claims.
replicas:

# The volume of each pod. Kubernetes refuses to change these values later.
storage:
  size: 10Gi
  className: ""

# The namespace that the volumes come from, if the cluster has moved for good. Never for a copy.
movedFromNamespace: ""

# A Secret of your own, whose key `secret` has the file of `quire cert secret`. Empty: the pods keep
# their Secret, or the chart makes one. Set it if `helm template` renders the chart, as in Argo CD.
existingSecret: ""

# The build of the schema gate is in the chart's directory `schema`, in `files`, or in `dir`.
# Without a build, the nodes have no gate.
schema:
  database: main
  # By name, such as `0001_customer.sql: CREATE TABLE ...`.
  files: {}
  # A directory in your image.
  dir: ""

# Settings, such as `QUIRE_LOG__FORMAT: json`. With IPv6, set `QUIRE_LISTEN: "[::]:9001"`.
env: {}
# Such as `[{secretRef: {name: s3}}]`, for the keys of a bucket.
envFrom: []

# Names for the nodes' certificates besides those of the Service, such as a load balancer's.
extraNames: []
clusterDomain: cluster.local

resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

# OpenShift chooses the ids itself: set `runAsUser`, `runAsGroup` and `fsGroup` to null there.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

serviceAccountName: ""
nodeSelector: {}
tolerations: []
# Empty: the pods prefer different machines.
affinity: {}
