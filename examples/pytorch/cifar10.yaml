# A job that runs your own script has no `training`. Its template has the image and the command.
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata:
  name: cifar10-script
spec:
  workers:
    replicas: 4
    minReplicas: 2
    maxReplicas: 8
    template:
      spec:
        securityContext: {fsGroup: 65532} # lets the image's user write to the volume
        containers:
          - name: worker
            image: cifar10
            command: [python, /app/cifar10.py, /data]
            workingDir: /data # where the script saves its model
            volumeMounts: [{name: data, mountPath: /data}]
        volumes:
          - name: data
            persistentVolumeClaim: {claimName: data}
