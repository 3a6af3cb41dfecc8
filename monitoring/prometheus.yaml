# Scrape configuration for a Prometheus without the Prometheus operator. It is equivalent to the Helm chart's
# ServiceMonitor and PodMonitor. The dashboards and alerts need these labels:
#
#   metrics of     labels
#   an operator    namespace and pod
#   a job          namespace and name of the job; the operator sets them, hence honor_labels
#   a worker       namespace and pod, and the name of its job
#
# Prometheus needs `get list watch` on pods, and must be in the chart's networkPolicy.metricsFrom.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts/*.yaml

scrape_configs:
  - job_name: grapevine-operator
    honor_labels: true
    kubernetes_sd_configs: [{role: pod}]
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_label_app_kubernetes_io_component]
        regex: grapevine;operator
        action: keep
      - source_labels: [__meta_kubernetes_pod_container_port_name]
        regex: metrics
        action: keep
      - source_labels: [__meta_kubernetes_namespace]
        target_label: namespace
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: pod

  - job_name: grapevine-worker
    kubernetes_sd_configs: [{role: pod}]
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_grapevine_dev_job_name]
        regex: .+
        action: keep
      - source_labels: [__meta_kubernetes_pod_container_port_name]
        regex: metrics
        action: keep
      - source_labels: [__meta_kubernetes_namespace]
        target_label: namespace
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: pod
      - source_labels: [__meta_kubernetes_pod_label_grapevine_dev_job_name]
        target_label: name
