{{- define "quire.labels" -}}
app.kubernetes.io/name: quire
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quire.secret" -}}
{{ .Values.existingSecret | default (printf "%s-cluster" .Release.Name) }}
{{- end }}

{{/* The node's settings are variables, so that the commands of `kubectl exec` see them too. */}}
{{- define "quire.settings" -}}
{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $domain := printf "%s.svc.%s" $namespace .Values.clusterDomain }}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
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
# The pod's name may not resolve yet, and `kubectl port-forward` connects to loopback.
QUIRE_LISTEN: 0.0.0.0:9001
QUIRE_EXTRA_NAMES: {{ concat $names .Values.extraNames | join "," }}
# The top of a volume belongs to root.
QUIRE_DATA_DIR: /data/quire
QUIRE_SECRET_FILE: /etc/quire/secret/secret
{{- end }}
