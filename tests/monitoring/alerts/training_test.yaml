# Each alert fires when its time has come, not before, and stays silent where all is well.
rule_files: [../../../monitoring/alerts/training.yaml]

tests:
  - name: a job that begins no better than guessing and then learns
    interval: 1m
    input_series:
      - series: grapevine_job_condition{namespace="ml", name="digits", condition="Running"}
        values: 1x60
      - series: grapevine_job_progress_ratio{namespace="ml", name="digits"}
        values: _x1 0+0.016x59
      - series: grapevine_job_loss{namespace="ml", name="digits"}
        values: NaN NaN 2.3x2 2-0.03x57
      - series: grapevine_job_guessing_loss{namespace="ml", name="digits"}
        values: 2.26x60
      - series: grapevine_worker_skipped_steps_total{namespace="ml", name="digits", pod="digits-0-0"}
        values: 0x60
    promql_expr_test:
      - expr: count_over_time(ALERTS[1h])
        eval_time: 1h
        exp_samples: []

  - name: one worker's gradient is not finite
    interval: 1m
    input_series:
      - series: grapevine_worker_skipped_steps_total{namespace="ml", name="digits", pod="digits-0-0"}
        values: 0x9 3x50
      - series: grapevine_worker_skipped_steps_total{namespace="ml", name="digits", pod="digits-1-0"}
        values: 0x60
    promql_expr_test:
      - expr: ALERTS
        eval_time: 9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="GrapevineLossNotFinite", alertstate="firing", severity="warning", namespace="ml", name="digits", pod="digits-0-0"}
            value: 1
      - expr: ALERTS
        eval_time: 30m
        exp_samples: []

  - name: the loss stays that of guessing
    interval: 1m
    input_series:
      - series: grapevine_job_condition{namespace="ml", name="digits", condition="Running"}
        values: 1x60
      - series: grapevine_job_progress_ratio{namespace="ml", name="digits"}
        values: 0+0.01x60
      - series: grapevine_job_loss{namespace="ml", name="digits"}
        values: 2.31x60
      - series: grapevine_job_guessing_loss{namespace="ml", name="digits"}
        values: 2.26x60
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 17m
        exp_samples:
          - labels: ALERTS{alertname="GrapevineNotLearning", alertstate="firing", severity="warning", namespace="ml", name="digits"}
            value: 1

  - name: a job diverges, and later ends
    interval: 1m
    input_series:
      - series: grapevine_job_condition{namespace="ml", name="digits", condition="Running"}
        values: 1x19 0x40
      - series: grapevine_job_diverged{namespace="ml", name="digits"}
        values: 0x9 1x50
    promql_expr_test:
      - expr: ALERTS
        eval_time: 9m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="GrapevineDiverged", alertstate="firing", severity="warning", namespace="ml", name="digits"}
            value: 1
      - expr: ALERTS
        eval_time: 21m
        exp_samples: []

  - name: one worker recovers soon, and another stays suspect until the job ends
    interval: 1m
    input_series:
      - series: grapevine_job_condition{namespace="ml", name="digits", condition="Succeeded"}
        values: 0x19 1x40
      - series: grapevine_job_unhealthy_workers{namespace="ml", name="digits", worker="digits-0-0", node="a", reason="NotFinite", state="Suspect"}
        values: 1x2 stale
      - series: grapevine_job_unhealthy_workers{namespace="ml", name="digits", worker="digits-0-0", node="a", reason="NotFinite", state="Recovered"}
        values: _x3 1x57
      - series: grapevine_job_unhealthy_workers{namespace="ml", name="digits", worker="digits-1-0", node="b", reason="Stalled", state="Suspect"}
        values: 1x60
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples: []
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: ALERTS{alertname="GrapevineWorkerUnhealthy", alertstate="firing", severity="warning", namespace="ml", name="digits", worker="digits-1-0", node="b", reason="Stalled"}
            value: 1
      - expr: ALERTS
        eval_time: 21m
        exp_samples: []

  - name: a worker is replaced, and later another operator becomes the leader
    interval: 1m
    input_series:
      - series: grapevine_job_unhealthy_workers{namespace="ml", name="digits", pod="first", worker="digits-1-0", node="b", reason="UpdateRejected", state="Replaced"}
        values: _x10 1x35 stale
      - series: grapevine_job_unhealthy_workers{namespace="ml", name="digits", pod="second", worker="digits-1-0", node="b", reason="UpdateRejected", state="Replaced"}
        values: _x50 1x50
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="GrapevineUnhealthyWorkerReplaced", alertstate="firing", severity="warning", namespace="ml", name="digits", worker="digits-1-0", node="b", reason="UpdateRejected"}
            value: 1
      - expr: count_over_time(ALERTS[55m])
        eval_time: 100m
        exp_samples: []
