# One job on two kinds of nodes: two pods with 8 GPUs each, and four with 2. Each pod is one worker, and shards the
# model over its GPUs. Build the image from the Dockerfile in this folder, with --tag fsdp.
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata:
  name: fsdp
spec:
  workers: # kubectl scale changes the number of these
    replicas: 4
    template:
      spec:
        securityContext: {fsGroup: 65532} # lets the image's user write to the volume
        containers:
          - name: worker
            image: fsdp
            command: [torchrun, --standalone, --nproc-per-node, gpu, /app/fsdp.py]
            resources: {limits: {nvidia.com/gpu: 2}}
            workingDir: /data # where the script saves its model
            volumeMounts: [{name: data, mountPath: /data}, {name: shm, mountPath: /dev/shm}]
        volumes:
          - {name: data, persistentVolumeClaim: {claimName: data}}
          - {name: shm, emptyDir: {medium: Memory}} # for NCCL
  workerGroups:
    - name: large
      replicas: 2
      template:
        spec:
          securityContext: {fsGroup: 65532}
          containers:
            - name: worker
              image: fsdp
              command: [torchrun, --standalone, --nproc-per-node, gpu, /app/fsdp.py]
              resources: {limits: {nvidia.com/gpu: 8}}
              workingDir: /data
              volumeMounts: [{name: data, mountPath: /data}, {name: shm, mountPath: /dev/shm}]
          volumes:
            - {name: data, persistentVolumeClaim: {claimName: data}}
            - {name: shm, emptyDir: {medium: Memory}}
