# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quire.labels" . | nindent 4 }}
spec:
  selector: {{- include "quire.labels" . | nindent 4 }}
  ports:
    - {name: quire, port: 9001, targetPort: quire}
---
# Gives each pod its name.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "quire.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # No pod is ready before the members have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "quire.labels" . | nindent 4 }}
  ports:
    - {name: quire, port: 9001, targetPort: quire}
