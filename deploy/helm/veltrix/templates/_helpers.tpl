{{- define "veltrix.name" -}}
{{- if contains "veltrix" .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-veltrix" .Release.Name | trunc 40 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "veltrix.selector" -}}
app.kubernetes.io/name: veltrix
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "veltrix.labels" -}}
{{ include "veltrix.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "veltrix.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* veltrix.toml: the values that the chart knows, and `config` above them. */}}
{{- define "veltrix.config" -}}
{{- $own := dict "http" (dict "host" "0.0.0.0" "port" 8080 "public_url" (required "set publicUrl to the public address" .Values.publicUrl) "trusted_proxies" .Values.trustedProxies) "logging" (dict "format" "json") }}
{{- if .Values.cluster.enabled }}
{{- $_ := set $own "operations" (dict "host" "0.0.0.0" "port" 9090) }}
{{- $_ := set $own "secrets" (dict "master_key_file" "/run/veltrix/master.key") }}
{{- end }}
{{- /* Helm writes whole numbers as 12.0. */}}
{{- regexReplaceAll "(?m)^(\\s*\\w+ = -?[0-9]+)\\.0$" (mergeOverwrite $own (deepCopy .Values.config) | toToml) "${1}" }}
{{- end }}

{{- define "veltrix.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # variables such as VELTRIX_POSTGRES_RW_SERVICE_HOST would be taken for settings
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "veltrix.container" -}}
image: {{ include "veltrix.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "veltrix.probes" -}}
startupProbe:
  httpGet: {path: /livez, port: {{ . }}}
  periodSeconds: 2
  failureThreshold: 90
livenessProbe:
  httpGet: {path: /livez, port: {{ . }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  {{- /* Without the log, /readyz fails in all pods, which can still show tickets. /time answers once a pod has started. */}}
  httpGet: {path: {{ ternary "/time" "/readyz" (eq . "http") }}, port: {{ . }}}
  periodSeconds: 5
  timeoutSeconds: 5
{{- end }}

{{/* Requests still come for a moment after Kubernetes has told a pod to stop. */}}
{{- define "veltrix.farewell" -}}
lifecycle:
  preStop: {exec: {command: [sleep, "10"]}}
{{- end }}

{{- define "veltrix.settings" -}}
{{- if or .Values.settingsSecrets .Values.externalSecret.enabled }}
envFrom:
{{- range .Values.settingsSecrets }}
  - secretRef: {name: {{ . }}}
{{- end }}
{{- if .Values.externalSecret.enabled }}
  - secretRef: {name: {{ .secret | default (printf "%s-settings" (include "veltrix.name" .)) }}}
{{- end }}
{{- end }}
{{- end }}

{{/* Has the root and the name of the secret that it makes. */}}
{{- define "veltrix.externalSecret" -}}
refreshInterval: {{ .root.Values.externalSecret.refreshInterval }}
secretStoreRef: {{ toJson .root.Values.externalSecret.store }}
target: {name: {{ .name }}}
data:
  {{- range $name, $key := .root.Values.externalSecret.settings }}
  - secretKey: {{ $name }}
    remoteRef: {key: {{ $key | quote }}}
  {{- end }}
{{- end }}
