{{- if not .Values.existingSecret }}
{{- $name := include "quire.secret" . }}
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
  secret: {{ dig "data" "secret" (randAlphaNum 64 | b64enc) $present }}
{{- end }}
