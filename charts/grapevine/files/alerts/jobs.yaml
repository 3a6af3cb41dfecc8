groups:
  - name: grapevine-jobs
    rules:
      - alert: GrapevineJobDegraded
        expr: max by (namespace, name) (grapevine_job_condition{condition="Degraded"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.namespace }}/{{ $labels.name }} is degraded
          description: >-
            The job has had fewer ready workers than minReplicas for 5 minutes. Training is paused until more are ready.
          runbook: >-
            `kubectl describe tj {{ $labels.name }} -n {{ $labels.namespace }}` shows why pods are missing: insufficient
            node capacity, a quota, an image pull error or failing pods. Add capacity, or lower workers.minReplicas,
            which takes effect immediately.

      - alert: GrapevineMembersBelowMinimum
        expr: |
          max by (namespace, name) (grapevine_job_members) < max by (namespace, name) (grapevine_job_min_workers)
            and on (namespace, name) grapevine_job_condition{condition="Initialized"} == 1
            unless on (namespace, name) grapevine_job_condition{condition=~"Suspended|Succeeded|Failed"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.namespace }}/{{ $labels.name }} has only {{ $value }} ready workers
          description: >-
            The job's pods were created, but fewer than minReplicas have been ready for 15 minutes. This also fires for
            a job that never started training.
          runbook: >-
            Run `kubectl get pods -n {{ $labels.namespace }} -l grapevine.dev/job-name={{ $labels.name }}`. If pods are
            Pending, the nodes, the quota or the queue lack capacity. If they are Running but do not join the job, they
            cannot reach the coordinator: their logs show the address, and a NetworkPolicy may block it. If they
            restart, their logs show why.

      - alert: GrapevineNoProgress
        expr: |
          max by (namespace, name) (increase(grapevine_job_samples_total[10m])) == 0
            and on (namespace, name) grapevine_job_condition{condition="Running"} == 1
            and on (namespace, name) grapevine_job_progress_ratio < 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Job {{ $labels.namespace }}/{{ $labels.name }} is making no progress
          description: The job is running with enough workers, but has processed no samples for 10 minutes.
          runbook: >-
            Check on the training dashboard whether a step takes longer than 10 minutes. If there are no steps, check
            the workers' logs for unreadable data, a hung file system or a node that is out of CPU. If there are steps
            but no progress, the workers have lost their connection to the operator and their steps are not counted.

      - alert: GrapevineCheckpointFailing
        expr: max by (namespace, name) (grapevine_job_condition{condition="CheckpointFailing"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Job {{ $labels.namespace }}/{{ $labels.name }} cannot write checkpoints
          description: >-
            No worker has been able to write a checkpoint for 5 minutes. Training continues, but if all pods are lost,
            so is the progress since the last checkpoint. The job fails if it cannot save its final model.
          runbook: >-
            `kubectl describe tj {{ $labels.name }} -n {{ $labels.namespace }}` shows the pod, the directory and the
            error. If the volume is full, expand its claim or lower checkpoint.keep, which frees space at the next
            attempt. Workers retry automatically.

      - alert: GrapevineExchangesTorn
        expr: |
          sum by (namespace, name) (rate(grapevine_worker_exchanges_total{result=~"torn|timed_out"}[10m]))
            > 0.05 * sum by (namespace, name) (rate(grapevine_worker_exchanges_total[10m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Exchanges of job {{ $labels.namespace }}/{{ $labels.name }} are failing
          description: >-
            More than 5 % of the exchanges in the last 10 minutes were interrupted or timed out, so models are averaged
            less often than intended.
          runbook: >-
            Check on the job dashboard whether workers are lost frequently, since each loss interrupts an exchange. If
            not, the network between them is dropping packets or is saturated: compare the traffic between workers with
            its bandwidth. Setting exchange.encoding to Delta4 sends an eighth of the bytes of Float32.

      - alert: GrapevineExchangesBusy
        expr: |
          sum by (namespace, name) (rate(grapevine_worker_exchanges_total{result=~"busy|refused"}[10m]))
            > 0.8 * sum by (namespace, name) (rate(grapevine_worker_exchanges_total[10m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Workers of job {{ $labels.namespace }}/{{ $labels.name }} are too busy to exchange
          description: >-
            More than 80 % of the exchange requests in the last 10 minutes were declined, usually because the neighbour
            was already in an exchange.
          runbook: >-
            Exchanges take longer than the steps between them. Use a smaller exchange.encoding, a larger batchSize or a
            lower exchange.perStep. A denser graph (graph.policy Complete) gives each worker more neighbours to try. If
            only some workers are affected, check the graph version on the job dashboard: a worker with an outdated
            graph sends requests to workers that have left.

      - alert: GrapevineConsensusDistanceGrows
        expr: |
          max by (namespace, name) (min_over_time(grapevine_job_consensus_distance[15m]))
            > 2 * max by (namespace, name) (max_over_time(grapevine_job_consensus_distance[15m] offset 1h))
            and on (namespace, name) grapevine_job_condition{condition="Running"} == 1
            and on (namespace, name) grapevine_job_progress_ratio > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The models of job {{ $labels.namespace }}/{{ $labels.name }} are drifting apart
          description: >-
            The distance of the workers' models from their mean has more than doubled within an hour and has stayed
            high.
          runbook: >-
            Check the rate and the results of exchanges on the job dashboard. If too few complete, raise
            exchange.perStep or use a denser graph. Otherwise the learning rate is too high for this number of workers:
            check the loss and learningRateScaling.
