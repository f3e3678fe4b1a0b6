{{- define "quire.labels" -}}
app.kubernetes.io/name: quire
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/*
An upgrade forgets the values that it is not given again. Another secret or fewer replicas would stop
the cluster, so these two default to what is installed.
*/}}
{{- define "quire.secret" -}}
{{- $name := printf "%s-cluster" .Release.Name }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- range dig "spec" "template" "spec" "volumes" list $installed }}
  {{- if eq .name "secret" }}{{ $name = .secret.secretName }}{{ end }}
{{- end }}
{{- .Values.existingSecret | default $name }}
{{- end }}

{{- define "quire.replicas" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $present := dig "spec" "replicas" 0 $installed | default 3 }}
{{- kindIs "invalid" .Values.replicas | ternary $present .Values.replicas | int }}
{{- end }}

{{/* The node's settings are variables, so that the commands of `kubectl exec` see them too. */}}
{{- define "quire.settings" -}}
{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $domain := printf "%s.svc.%s" $namespace .Values.clusterDomain }}
{{- $replicas := include "quire.replicas" . | int }}
{{- $members := list }}
{{- range until $replicas }}
  {{- $members = append $members (printf "%s-%d.%s-members.%s:9001" $name . $name $domain) }}
{{- end }}
{{- $names := list $name }}
{{- range list $namespace (printf "%s.svc" $namespace) $domain }}
  {{- $names = append $names (printf "%s.%s" $name .) }}
{{- end }}
QUIRE_ADDRESS: $(POD_NAME).{{ $name }}-members.{{ $domain }}:9001
{{- with .Values.movedFromNamespace }}
QUIRE_MOVED_FROM: $(POD_NAME).{{ $name }}-members.{{ . }}.svc.{{ $.Values.clusterDomain }}:9001
{{- end }}
QUIRE_CLUSTER: {{ join "," $members }}
{{- if ge $replicas 5 }}
# The largest odd number up to that of the pods.
QUIRE_ROLES__VOTERS: {{ sub $replicas (mod (add1 $replicas) 2) }}
{{- end }}
# The pod's name may not resolve yet, and `kubectl port-forward` connects to loopback.
QUIRE_LISTEN: 0.0.0.0:9001
QUIRE_EXTRA_NAMES: {{ concat $names .Values.extraNames | join "," }}
# The top of a volume belongs to root.
QUIRE_DATA_DIR: /data/quire
QUIRE_SECRET_FILE: /etc/quire/secret/secret
{{- end }}
