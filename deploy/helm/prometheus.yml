# Discovers the chart's pods without the Prometheus Operator. Prometheus needs the right to list and watch pods.
scrape_configs:
  - job_name: veltrix
    scrape_interval: 15s
    kubernetes_sd_configs:
      - role: pod
        selectors: [{role: pod, label: app.kubernetes.io/name=veltrix, field: status.phase=Running}]
    relabel_configs:
      - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: http|operations, action: keep}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}
      - {source_labels: [__meta_kubernetes_pod_container_name], target_label: service}
      - {source_labels: [service], regex: veltrix, target_label: service, replacement: embedded}
