{{- $files := deepCopy .Values.schema.files }}
{{- range $path, $_ := .Files.Glob "schema/**" }}
  {{- if not (contains "/." $path) }}
    {{- $_ := set $files (trimPrefix "schema/" $path) ($.Files.Get $path) }}
  {{- end }}
{{- end }}
{{- $fileNames := keys $files | sortAlpha }}
{{- if and $files .Values.schema.dir }}
  {{- fail "schema.dir: the chart has a build too: drop one of them" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quire.labels" . | nindent 4 }}
spec:
  replicas: {{ include "quire.replicas" . }}
  serviceName: {{ .Release.Name }}-members
  # Founding needs all members, and a restart needs a quorum. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quire.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quire.labels" . | nindent 8 }}
      {{- if $files }}
      # Each pod carries its build. Helm would change or delete a ConfigMap under the old pods.
      annotations:
        {{- range $number, $name := $fileNames }}
        quire/schema-{{ $number }}: {{ get $files $name | quote }}
        {{- end }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key := list "imagePullSecrets" "serviceAccountName" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quire.labels" . | nindent 20 }}
      {{- end }}
      containers:
        - name: quire
          image: {{ required "image: name the image that you have built" .Values.image | quote }}
          command: [quire]
          args:
            - serve
            {{- if or $files .Values.schema.dir }}
            - --schema={{ .Values.schema.dir | default "/etc/quire/schema" }}
            - --schema-database={{ .Values.schema.database }}
            # A rollback stops the last pod first, and needs the vote of the one that has failed.
            - --when-gate-fails=wait
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- range $name, $value := mergeOverwrite (include "quire.settings" . | fromYaml) .Values.env }}
            - name: {{ $name }}
              value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: quire, containerPort: 9001}
          # A start may have to repair the log first.
          startupProbe:
            httpGet: {path: /livez, port: quire}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: quire}
            timeoutSeconds: 5
            failureThreshold: 6
          # Plain /readyz fails until all pods have the new build, so the rollout would never end.
          # Without `own`, one stalled disk would take all pods out of the Service.
          readinessProbe:
            httpGet: {path: "/readyz?rollout&own", port: quire}
            periodSeconds: 2
            timeoutSeconds: 5
          # The Service sends new clients to a pod for a moment after its deletion.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources: {{ toJson .Values.resources }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: secret, mountPath: /etc/quire/secret, readOnly: true}
            {{- if $files }}
            - {name: schema, mountPath: /etc/quire/schema, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: secret
          secret:
            secretName: {{ include "quire.secret" . }}
        {{- if $files }}
        - name: schema
          downwardAPI:
            items:
              {{- range $number, $name := $fileNames }}
              - path: {{ quote $name }}
                fieldRef: {fieldPath: "metadata.annotations['quire/schema-{{ $number }}']"}
              {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
