groups:
  - name: grapevine-operator
    rules:
      - alert: GrapevineOperatorDown
        expr: absent(leader_election_master_status{name="grapevine-operator"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The Grapevine operator is down
          description: >-
            Prometheus has scraped no operator for 5 minutes. Workers keep training, but no job starts or finishes and
            no pod is replaced.
          runbook: >-
            Check the operator pods (`kubectl get pods -A -l app.kubernetes.io/name=grapevine`) and the log of the last
            container that exited (`kubectl logs --previous`). If the pods are ready, Prometheus is not scraping them:
            compare its targets with monitoring/prometheus.yaml, and check that the NetworkPolicy admits it.

      - alert: GrapevineNoLeader
        expr: max by (namespace) (leader_election_master_status{name="grapevine-operator"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The Grapevine operator in {{ $labels.namespace }} has no leader
          description: >-
            No operator pod in {{ $labels.namespace }} has held the leader election Lease for 2 minutes. Workers keep
            training, but no job starts or finishes and no pod is replaced.
          runbook: >-
            Another pod normally acquires the Lease 15 s after the leader stops. Check its holder (`kubectl get lease -n
            {{ $labels.namespace }} -o yaml`) and the operators' logs. Leader election fails without permission to get,
            create and update Leases, or if the API server is too slow.

      - alert: GrapevineReconcileErrors
        expr: |
          sum by (namespace, pod) (rate(controller_runtime_reconcile_errors_total{controller="trainingjob"}[10m]))
            > 0.1 * sum by (namespace, pod) (rate(controller_runtime_reconcile_total{controller="trainingjob"}[10m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Reconciliations are failing in {{ $labels.pod }}
          description: >-
            More than 10 % of the reconciliations in the last 10 minutes failed. Changes to jobs are applied late.
          runbook: >-
            The operator logs the job and the error of each failure (`kubectl logs -n {{ $labels.namespace }}
            {{ $labels.pod }} | grep error`). Forbidden means a missing permission: compare the operator's roles with
            the chart's. Conflicts and timeouts mean that the API server is overloaded: see the API server requests on
            the operator dashboard. If only one job is affected, `kubectl describe tj` shows its error.
