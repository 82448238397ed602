{{- $name := include "veltrix.name" . }}
{{- /* `helm upgrade --reuse-values` adds no defaults. */}}
{{- $monitoring := .Values.monitoring | default dict }}
{{- $labels := merge (dict) ($monitoring.labels | default dict) (include "veltrix.labels" . | fromYaml) }}
{{- /* The links to the runbooks begin with this URL. */}}
{{- $exampleUrl := "https://veltrix.example.org" }}
{{- $publicUrl := trimSuffix "/" .Values.publicUrl }}
{{- if $monitoring.prometheusOperator }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "veltrix.selector" . | nindent 6 }}
  podMetricsEndpoints:
    {{- range list "http" "operations" }}
    - port: {{ . }}
      interval: 15s
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], targetLabel: job}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {sourceLabels: [__meta_kubernetes_pod_container_name], targetLabel: service}
        - {sourceLabels: [service], regex: veltrix, targetLabel: service, replacement: embedded}
    {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  {{- .Files.Get "files/rules.yml" | replace $exampleUrl $publicUrl | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboards }}
{{- /* Together, the dashboards would be too large for `kubectl apply`. */}}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard-{{ base $path | trimPrefix "veltrix-" | trimSuffix ".json" }}
  labels: {{- merge (dict) $labels (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  {{ base $path }}: {{ $.Files.Get $path | replace $exampleUrl $publicUrl | toJson }}
{{- else }}
{{- fail "this copy of the chart has no dashboards; use a Git checkout or the release's chart" }}
{{- end }}
{{- end }}
