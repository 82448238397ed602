{{- if .Values.cluster.enabled }}
{{- $name := printf "%s-prepare" (include "veltrix.name" .) }}
# Creates and upgrades topics, roles and schemas before the new version starts. Processes of the version that
# runs go on working: see docs/operators/updating.md#update-a-cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "veltrix.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
data:
  veltrix.toml: |
    {{- include "veltrix.config" . | nindent 4 }}
{{- if .Values.externalSecret.enabled }}
---
# The secret of the other pods is made only after this job.
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata:
  name: {{ $name }}
  labels: {{- include "veltrix.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "veltrix.externalSecret" (dict "root" . "name" $name) | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "veltrix.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    metadata:
      labels:
        {{- include "veltrix.labels" . | nindent 8 }}
        app.kubernetes.io/component: prepare
    spec:
      {{- include "veltrix.pod" . | nindent 6 }}
      restartPolicy: Never
      initContainers:
        {{- include "veltrix.masterKey" . | nindent 8 }}
      containers:
        - name: prepare
          {{- include "veltrix.container" . | nindent 10 }}
          args: [cluster, prepare, --config, /etc/veltrix/veltrix.toml, --passwords, /passwords]
          {{- include "veltrix.settings" (dict "Values" .Values "Release" .Release "secret" $name) | nindent 10 }}
          env:
            {{- range $variable, $key := dict "VELTRIX_POSTGRES_USER" "username" "VELTRIX_POSTGRES_PASSWORD" "password" }}
            - name: {{ $variable }}
              valueFrom:
                secretKeyRef: {name: {{ $.Values.cluster.superuserSecret }}, key: {{ $key }}}
            {{- end }}
          volumeMounts:
            {{- include "veltrix.mounts" . | nindent 12 }}
            - {name: passwords, mountPath: /passwords}
      volumes:
        {{- include "veltrix.volumes" (dict "root" . "config" $name) | nindent 8 }}
        - name: passwords
          secret: {secretName: {{ .Values.cluster.passwordsSecret }}}
{{- end }}
