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
