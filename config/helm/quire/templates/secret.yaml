{{- $name := include "quire.secret" . }}
{{- if and (not .Values.existingSecret) (eq $name (printf "%s-cluster" .Release.Name)) }}
{{- $present := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quire.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release too.
    helm.sh/resource-policy: keep
# `helm template` cannot see the present secret, and draws another. That would lock all clients out.
immutable: true
data:
  secret: {{ dig "data" "secret" (randAlphaNum 64 | sha256sum | b64enc) $present }}
{{- end }}
