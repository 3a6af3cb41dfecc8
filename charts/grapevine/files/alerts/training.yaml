groups:
  - name: grapevine-training
    rules:
      - alert: GrapevineLossNotFinite
        expr: sum by (namespace, name, pod) (increase(grapevine_worker_skipped_steps_total[10m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Loss or gradient of {{ $labels.namespace }}/{{ $labels.pod }} is not finite
          description: >-
            In the last 10 minutes, the worker skipped steps whose loss or gradient was Inf or NaN. A worker fails after
            many such steps in a row, and the job fails if all its workers do.
          runbook: >-
            Job {{ $labels.name }} is diverging. Lower learningRate, set maxGradientNorm to a number, use a longer
            warmup, or set learningRateScaling to Sqrt. If only this worker is affected, check its data for Inf or NaN
            values.

      - alert: GrapevineNotLearning
        expr: |
          max by (namespace, name) (grapevine_job_loss) >= max by (namespace, name) (grapevine_job_guessing_loss)
            and on (namespace, name) grapevine_job_condition{condition="Running"} == 1
            and on (namespace, name) grapevine_job_progress_ratio > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.namespace }}/{{ $labels.name }} is not learning
          description: The job is more than 5 % complete, but its loss, {{ $value }}, is no better than random guessing.
          runbook: >-
            Training has diverged or is stuck. Suspend the job (`kubectl patch tj {{ $labels.name }} -n
            {{ $labels.namespace }} --type merge -p '{"spec":{"suspend":true}}'`) and start a new one with a lower
            learningRate, a number for maxGradientNorm, learningRateScaling Sqrt or a longer warmup. Also check that the
            labels match the samples.

      - alert: GrapevineDiverged
        expr: |
          max by (namespace, name) (grapevine_job_diverged) == 1
            and on (namespace, name) grapevine_job_condition{condition="Running"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.namespace }}/{{ $labels.name }} has diverged
          description: The updates of all workers are too large or not finite, so the final model is probably useless.
          runbook: >-
            `kubectl describe tj {{ $labels.name }} -n {{ $labels.namespace }}` shows the cause. Start a new job with a
            lower learning rate, gradient clipping or a longer warmup.

      - alert: GrapevineWorkerUnhealthy
        expr: |
          max by (namespace, name, worker, node, reason) (grapevine_job_unhealthy_workers{state="Suspect"})
            unless on (namespace, name) grapevine_job_condition{condition=~"Succeeded|Failed"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Worker {{ $labels.namespace }}/{{ $labels.worker }} on node {{ $labels.node }} is unhealthy
          description: The worker has been suspect for 5 minutes, with the reason {{ $labels.reason }}.
          runbook: >-
            `kubectl describe tj {{ $labels.name }} -n {{ $labels.namespace }}` shows the cause, and the worker's log
            has the details. To replace the worker, delete its pod. If this happens again on the same node, cordon the
            node and check its hardware.

      - alert: GrapevineUnhealthyWorkerReplaced
        expr: |
          max by (namespace, name, worker, node, reason) (grapevine_job_unhealthy_workers{state="Replaced"})
            unless max by (namespace, name, worker, node, reason) (
              max_over_time(grapevine_job_unhealthy_workers{state="Replaced"}[1h] offset 30m))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Worker {{ $labels.namespace }}/{{ $labels.worker }} on node {{ $labels.node }} was replaced
          description: The worker was replaced in the last 30 minutes, with the reason {{ $labels.reason }}.
          runbook: >-
            `kubectl describe tj {{ $labels.name }} -n {{ $labels.namespace }}` shows the cause. If this happens again
            on the same node, cordon the node and check its hardware. If it happens on many nodes, check the script and
            its data.
