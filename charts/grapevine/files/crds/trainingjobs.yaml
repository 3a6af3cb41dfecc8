# The descriptions are what `kubectl explain` shows. The rules repeat those of api/validation.cc;
# tests/crds/training_job_rules_test.cc compares the two and lists where they differ.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trainingjobs.grapevine.dev
spec:
  group: grapevine.dev
  scope: Namespaced
  names:
    kind: TrainingJob
    listKind: TrainingJobList
    plural: trainingjobs
    singular: trainingjob
    shortNames: [tj]
    categories: [all, grapevine]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.workers.replicas
          statusReplicasPath: .status.workers.active
          labelSelectorPath: .status.workers.selector
      additionalPrinterColumns:
        - {name: Algorithm, type: string, jsonPath: .spec.algorithm}
        - {name: Desired, type: integer, jsonPath: .spec.workers.replicas}
        - {name: Members, type: integer, jsonPath: .status.workers.members}
        - {name: Progress, type: integer, jsonPath: .status.progress.percent}
        - {name: Accuracy, type: string, jsonPath: .status.result.accuracy}
        # The first true condition: they are ordered by importance.
        - {name: State, type: string, jsonPath: '.status.conditions[?(@.status=="True")].type'}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          type: object
          description: >-
            A TrainingJob trains a neural network on a set of workers that may grow and shrink. Each worker trains its
            own replica of the model, and the workers average their replicas according to spec.algorithm. A worker is
            ready once it has the job's model; fields call a ready worker a member.
          required: [spec]
          x-kubernetes-validations:
            # A pod is named JOB-SLOT-INCARNATION and its name must be a valid hostname.
            - rule: self.metadata.name.size() <= 50
              message: metadata.name must be at most 50 characters long (pod names must be valid hostnames)
            - rule: "!self.metadata.name.contains('.')"
              message: metadata.name must be lowercase letters, digits or '-', with no dots
            - rule: >-
                !has(self.spec.workerGroups) ||
                self.spec.workerGroups.all(g, self.metadata.name.size() + g.name.size() <= 49)
              message: >-
                each name in spec.workerGroups must be at most 49 characters long together with metadata.name (pod names
                must be valid hostnames)
            # These fields are immutable once pods have been created with them. The condition Initialized records
            # that, and stays true while the job is suspended.
            - rule: >-
                self.spec.algorithm == oldSelf.spec.algorithm || !has(oldSelf.status) ||
                !has(oldSelf.status.conditions) ||
                !oldSelf.status.conditions.exists(c, c.type == 'Initialized' && c.status == 'True')
              message: spec.algorithm cannot change once the job has started
            - rule: >-
                (has(self.spec.training) == has(oldSelf.spec.training) &&
                (!has(self.spec.training) || self.spec.training == oldSelf.spec.training)) ||
                !has(oldSelf.status) || !has(oldSelf.status.conditions) ||
                !oldSelf.status.conditions.exists(c, c.type == 'Initialized' && c.status == 'True')
              message: spec.training cannot change once the job has started
            - rule: >-
                (has(self.spec.checkpoint.path) ? self.spec.checkpoint.path : '') ==
                (has(oldSelf.spec.checkpoint.path) ? oldSelf.spec.checkpoint.path : '') || !has(oldSelf.status) ||
                !has(oldSelf.status.conditions) ||
                !oldSelf.status.conditions.exists(c, c.type == 'Initialized' && c.status == 'True')
              message: spec.checkpoint.path cannot change once the job has started
            - rule: >-
                self.spec.exchange.encryption == oldSelf.spec.exchange.encryption || !has(oldSelf.status) ||
                !has(oldSelf.status.conditions) ||
                !oldSelf.status.conditions.exists(c, c.type == 'Initialized' && c.status == 'True')
              message: spec.exchange.encryption cannot change once the job has started
            - rule: >-
                !has(self.spec.script) || !has(self.spec.script.worldSize) || !has(oldSelf.status) ||
                !has(oldSelf.status.worldSize) || self.spec.script.worldSize == oldSelf.status.worldSize ||
                (has(oldSelf.spec.script) && has(oldSelf.spec.script.worldSize) &&
                self.spec.script.worldSize == oldSelf.spec.script.worldSize)
              message: spec.script.worldSize cannot change once the job has started
          properties:
            apiVersion:
              type: string
              maxLength: 253
              description: Version of this object's schema, grapevine.dev/v1alpha1.
            kind:
              type: string
              maxLength: 63
              description: TrainingJob.
            metadata:
              type: object
            spec:
              type: object
              description: >-
                What to train and with how many workers. algorithm, training, script.worldSize, checkpoint.path and
                exchange.encryption are immutable once the job has started; all other fields can be changed at any time.
              x-kubernetes-validations:
                # The schema does not know what is in a pod template. The operator looks for the command.
                - rule: >-
                    has(self.training) || (has(self.workers) && (has(self.workers.templateFrom) ||
                    (has(self.workers.template) && has(self.workers.template.spec))))
                  fieldPath: .training
                  message: >-
                    must be a mapping with model and dataset (to run a training script instead, set
                    spec.workers.template.spec.containers[0].command)
                # The operator would fail a running job to which such a group is added.
                - rule: >-
                    has(self.training) || !has(self.workerGroups) || self.workerGroups.all(g, has(g.templateFrom) ||
                    has(g.template.spec) && has(g.template.spec.containers) && g.template.spec.containers.size() > 0 &&
                    has(g.template.spec.containers[0].image) && g.template.spec.containers[0].image != '' &&
                    has(g.template.spec.containers[0].command) && g.template.spec.containers[0].command.size() > 0)
                  fieldPath: .workerGroups
                  message: >-
                    must each have templateFrom, or a template whose first container has an image and a command that
                    runs the training script (a group does not inherit from spec.workers.template)
                - rule: "!has(self.training) || !has(self.script)"
                  fieldPath: .script
                  message: >-
                    must be unset when spec.training is set (a built-in model takes its options from spec.training)
                - rule: has(self.training) || self.algorithm == 'ADPSGD'
                  fieldPath: .algorithm
                  message: must be ADPSGD for a training script (the other algorithms support only built-in models)
                - rule: self.algorithm == 'ADPSGD' || !has(self.exchange.perStep) || self.exchange.perStep == 1
                  fieldPath: .exchange.perStep
                  message: must be 1 unless algorithm is ADPSGD
                - rule: >-
                    !has(self.exchange.everySteps) || self.exchange.everySteps == 1 ||
                    (self.algorithm == 'ADPSGD' && (!has(self.exchange.perStep) || self.exchange.perStep == 1))
                  fieldPath: .exchange.everySteps
                  message: must be 1 unless algorithm is ADPSGD and perStep is 1
                - rule: >-
                    !(self.algorithm in ['APSGD', 'AllReduce']) || !has(self.exchange.encoding) ||
                    self.exchange.encoding == 'Float32'
                  fieldPath: .exchange.encoding
                  message: must be Float32 when algorithm is APSGD or AllReduce
                - rule: "!(self.algorithm in ['APSGD', 'AllReduce']) || self.exchange.transport != 'NCCL'"
                  fieldPath: .exchange.transport
                  message: must be Auto or GRPC when algorithm is APSGD or AllReduce
                - rule: self.algorithm != 'APSGD' || self.graph.policy == 'Auto'
                  fieldPath: .graph.policy
                  message: must be Auto when algorithm is APSGD (one worker is the parameter server for all others)
                - rule: self.algorithm != 'DPSGD' || self.graph.policy != 'Complete'
                  fieldPath: .graph.policy
                  message: >-
                    must be Auto, RandomRegular, Ring or Exponential when algorithm is DPSGD (each step waits for an
                    exchange with every neighbour)
              properties:
                algorithm:
                  type: string
                  enum: [ADPSGD, DPSGD, APSGD, AllReduce]
                  default: ADPSGD
                  description: >-
                    How workers average their models after a step. ADPSGD: with one random neighbour, without waiting
                    for slow workers. DPSGD: with every neighbour, waiting for all of them. APSGD: with a parameter
                    server, a worker that does not train. AllReduce: all workers wait for each other and average
                    together. Training scripts support only ADPSGD.
                training:
                  type: object
                  description: >-
                    A built-in model, its dataset and its hyperparameters. Leave it unset to run your own training
                    script; the first container of workers.template then needs an image and a command.
                  required: [model, dataset]
                  x-kubernetes-validations:
                    - rule: >-
                        self.model != 'lenet5' || self.dataset.name == 'mnist' ||
                        (self.dataset.name == 'synthetic' && has(self.dataset.shape) &&
                        self.dataset.shape == [1, 28, 28])
                      fieldPath: .model
                      message: must be a model that takes the dataset's samples (lenet5 takes 1x28x28, as in mnist)
                    - rule: >-
                        !(self.model in ['resnet20', 'resnet56', 'vgg16']) || self.dataset.name == 'cifar10' ||
                        (self.dataset.name == 'synthetic' && has(self.dataset.shape) &&
                        self.dataset.shape == [3, 32, 32])
                      fieldPath: .model
                      message: >-
                        must be a model that takes the dataset's samples (resnet20, resnet56 and vgg16 take 3x32x32, as
                        in cifar10)
                    - rule: >-
                        !(self.model in ['resnet18', 'resnet50']) || self.dataset.name == 'imagenet' ||
                        (self.dataset.name == 'synthetic' && has(self.dataset.shape) &&
                        self.dataset.shape == [3, 224, 224])
                      fieldPath: .model
                      message: >-
                        must be a model that takes the dataset's samples (resnet18 and resnet50 take 3x224x224, as in
                        imagenet)
                    - rule: double(self.learningRateSchedule.warmupEpochs) <= double(self.epochs)
                      fieldPath: .learningRateSchedule.warmupEpochs
                      message: must be at most spec.training.epochs
                    - rule: self.device != 'CPU' || self.precision != 'TensorFloat32'
                      fieldPath: .precision
                      message: must be Float32 or BFloat16 when device is CPU (TensorFloat32 needs a GPU)
                  properties:
                    model:
                      type: string
                      enum: [mlp, lenet5, resnet20, resnet56, vgg16, resnet18, resnet50]
                      description: >-
                        The built-in model. mlp takes samples of any shape; lenet5 takes 1x28x28; resnet20, resnet56 and
                        vgg16 take 3x32x32; resnet18 and resnet50 take 3x224x224.
                    dataset:
                      type: object
                      description: The dataset for training and testing.
                      required: [name]
                      x-kubernetes-validations:
                        - rule: self.name in ['digits', 'synthetic'] || has(self.path)
                          fieldPath: .path
                          messageExpression: "'must be the directory with the ' + self.name + ' files'"
                          message: must be the directory with the dataset's files
                        - rule: "!(self.name in ['digits', 'synthetic']) || !has(self.path)"
                          fieldPath: .path
                          messageExpression: "'must be unset (the ' + self.name + ' dataset has no files)'"
                          message: must be unset (the dataset has no files)
                        - rule: self.name == 'synthetic' || !has(self.shape)
                          fieldPath: .shape
                          message: must be unset (it applies only to the synthetic dataset)
                        - rule: self.name == 'synthetic' || !has(self.classes)
                          fieldPath: .classes
                          message: must be unset (it applies only to the synthetic dataset)
                        - rule: self.name == 'synthetic' || !has(self.samples)
                          fieldPath: .samples
                          message: must be unset (it applies only to the synthetic dataset)
                      properties:
                        name:
                          type: string
                          enum: [digits, mnist, cifar10, imagenet, synthetic]
                          description: >-
                            Name of the dataset. digits is included in Grapevine; mnist, cifar10 and imagenet are read
                            from path; synthetic is generated.
                        path:
                          type: string
                          minLength: 1
                          maxLength: 4096
                          description: Directory with the dataset's files, as the workers see it.
                        shape:
                          type: array
                          minItems: 3
                          maxItems: 3
                          x-kubernetes-list-type: atomic
                          description: Channels, height and width of a synthetic sample. Defaults to [1, 8, 8].
                          items:
                            type: integer
                            format: int32
                            minimum: 1
                            maximum: 1024
                            description: Channels, height or width.
                        classes:
                          type: integer
                          format: int32
                          minimum: 2
                          maximum: 100000
                          description: Number of classes in the synthetic dataset. Defaults to 10.
                        samples:
                          type: integer
                          format: int32
                          minimum: 2
                          maximum: 1000000000
                          description: Number of training samples in the synthetic dataset. Defaults to 10000.
                    epochs:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 100000
                      default: 1
                      description: Number of epochs. An epoch is one pass over the dataset by all workers together.
                    batchSize:
                      type: integer
                      format: int32
                      minimum: 2
                      maximum: 65536
                      default: 32
                      description: Batch size per worker.
                    learningRate:
                      x-kubernetes-int-or-string: true
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      default: "0.025"
                      x-kubernetes-validations:
                        - rule: double(self) > 0.0 && double(self) <= 1000.0
                          message: must be a number greater than 0 and at most 1000
                      description: >-
                        Learning rate for a single worker. learningRateScaling sets how it grows with the number of
                        workers.
                    learningRateScaling:
                      type: string
                      enum: [Linear, Sqrt, None]
                      default: Linear
                      description: >-
                        How the learning rate grows with the number of ready workers: linearly, with the square root, or
                        not at all. A worker starts at the rate for a single worker and ramps up, over at least 50 local
                        steps for each doubling of the number of workers. High rates are unstable when exchanges are
                        rare, so Linear approaches Sqrt as the exchanges per step decrease.
                    learningRateSchedule:
                      type: object
                      default: {}
                      description: Warmup and step decay of the learning rate.
                      properties:
                        warmupEpochs:
                          x-kubernetes-int-or-string: true
                          maxLength: 32
                          pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                          default: "0"
                          x-kubernetes-validations:
                            - rule: double(self) >= 0.0 && double(self) <= 100000.0
                              message: must be a number from 0 to 100000
                          description: Number of epochs over which the learning rate rises from 10 % to its full value.
                        milestones:
                          type: array
                          maxItems: 16
                          default: []
                          x-kubernetes-list-type: atomic
                          x-kubernetes-validations:
                            # Kubernetes 1.29 rejects isSorted() on the result of map(): it cannot bound the cost.
                            - rule: >-
                                [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14].all(i,
                                i + 1 >= self.size() || double(self[i]) < double(self[i + 1]))
                              message: must be in strictly ascending order
                          description: Epochs after which the learning rate is multiplied by factor.
                          items:
                            x-kubernetes-int-or-string: true
                            maxLength: 32
                            pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                            x-kubernetes-validations:
                              - rule: double(self) >= 0.0 && double(self) <= 100000.0
                                message: must be a number from 0 to 100000
                            description: A number of epochs, which may be fractional.
                        factor:
                          x-kubernetes-int-or-string: true
                          maxLength: 32
                          pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                          default: "0.1"
                          x-kubernetes-validations:
                            - rule: double(self) > 0.0 && double(self) <= 1.0
                              message: must be a number greater than 0 and at most 1
                          description: Factor by which the learning rate is multiplied at each milestone.
                    momentum:
                      x-kubernetes-int-or-string: true
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      default: "0.9"
                      x-kubernetes-validations:
                        - rule: double(self) >= 0.0 && double(self) <= 0.9999
                          message: must be a number from 0 to 0.9999
                      description: Momentum of SGD, from 0 to 0.9999.
                    nesterov:
                      type: boolean
                      default: true
                      description: Whether to use Nesterov momentum.
                    weightDecay:
                      x-kubernetes-int-or-string: true
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      default: "0.0001"
                      x-kubernetes-validations:
                        - rule: double(self) >= 0.0 && double(self) <= 1.0
                          message: must be a number from 0 to 1
                      description: Weight decay of SGD, from 0 (none) to 1.
                    maxGradientNorm:
                      x-kubernetes-int-or-string: true
                      maxLength: 32
                      pattern: ^(Auto|None|[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?)$
                      x-kubernetes-validations:
                        - rule: string(self) in ['Auto', 'None'] || (double(self) > 0.0 && double(self) <= 1000000.0)
                          message: must be Auto, None or a number greater than 0 and at most 1000000
                      description: >-
                        Gradients are clipped to this norm. It is a number greater than 0 and at most 1000000, Auto or
                        None. Auto, the default, is twice the mean of the worker's recent gradient norms, and at least
                        0.2 divided by the learning rate. None turns clipping off.
                    device:
                      type: string
                      enum: [Auto, CPU, GPU]
                      default: Auto
                      description: Device to train on. Auto uses a GPU if the worker has one, and the CPU otherwise.
                    precision:
                      type: string
                      enum: [Float32, TensorFloat32, BFloat16, Float16]
                      default: Float32
                      x-kubernetes-validations:
                        - rule: self != 'Float16'
                          message: must be Float32, TensorFloat32 or BFloat16 (Float16 is not supported)
                      description: >-
                        Floating-point format for training. TensorFloat32 and BFloat16 are faster than Float32 but less
                        precise. TensorFloat32 needs a GPU. CPUs without BFloat16 instructions fall back to Float32.
                    seed:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      default: 1
                      description: Random seed of the training.
                script:
                  type: object
                  description: Settings for a training script. Must be unset for a built-in model.
                  properties:
                    worldSize:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 10000
                      description: >-
                        The number of workers for which the script's lengths and steps count, as they do for the
                        processes of DDP. Scaling does not change it. Unset means the workers that the job asks for at
                        its first start.
                    evenShares:
                      type: boolean
                      description: >-
                        Whether workers wait for each other as long as it takes, so that all make the same number of
                        steps while there are `worldSize` of them. Unset means that they wait for up to 30 seconds at
                        the start, and then for at most a tenth of the time.
                    learningRateScaling:
                      type: string
                      enum: [Linear, Sqrt, None]
                      description: >-
                        How the learning rate grows with the number of ready workers: linearly, with the square root, or
                        not at all. Overrides the script's `lr_scale` option, whose default gives the rate of DDP.
                    learningRateRamp:
                      type: boolean
                      description: >-
                        Whether the factor of the learning rate rises gradually. Each worker then begins as if it were
                        alone, and the number of workers that it counts doubles in 50 of its steps. Set it for a script
                        that trains from scratch without a warm-up. Unset means false.
                    exchangeFrozen:
                      type: boolean
                      description: >-
                        Whether workers also average frozen parameters. Set it if the script changes them while they are
                        frozen, or to avoid a restart when it unfreezes them.
                        Overrides the script's `exchange_frozen` option. It must stay the same throughout a job.
                    localBuffers:
                      type: array
                      maxItems: 64
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        minLength: 1
                        maxLength: 200
                        description: The name of a buffer, or a pattern.
                      description: >-
                        Buffers of the model of which each worker keeps its own, instead of following the chief's. Each
                        item is a name as in `state_dict`, in which `*` matches any text. Adds to the script's
                        `local_buffers` option. It must stay the same throughout a job.
                    averagedBuffers:
                      type: array
                      maxItems: 64
                      x-kubernetes-list-type: atomic
                      items:
                        type: string
                        minLength: 1
                        maxLength: 200
                        description: The name of a buffer, or a pattern.
                      description: >-
                        Buffers of the model that workers average like weights, instead of following the chief's. The
                        items are as in `localBuffers`. The statistics of normalisation layers are always averaged.
                    ownShards:
                      type: boolean
                      description: >-
                        Whether each worker reads its own shards of a stream, instead of skipping the batches of the
                        others. That is faster, but samples may be repeated or left out. Overrides the script's
                        `own_shards` option.
                    waitForTurns:
                      type: boolean
                      description: >-
                        Whether workers wait for a chief whose validations set the rate, or whose `grapevine.turn()`
                        is an epoch late. Unset means true.
                    gatherWithinWorker:
                      type: boolean
                      description: >-
                        Accepts that `all_gather` inside a training step covers only the ranks of one worker, so that a
                        contrastive loss has fewer negatives than under DDP. Without it, such a script is refused when
                        the world size is above 1. Unset means false.
                exchange:
                  type: object
                  default: {}
                  description: Settings for exchanges. In an exchange, two workers average their models.
                  x-kubernetes-validations:
                    - rule: "!has(self.transport) || self.transport != 'NCCL' || self.encryption == 'None'"
                      message: must be Auto or GRPC unless encryption is None (NCCL does not encrypt)
                      fieldPath: .transport
                  properties:
                    perStep:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 64
                      description: >-
                        Number of exchanges that a worker on the graph's active side starts per local step. With 0,
                        workers do not exchange until the final average. Defaults to 1 for a built-in model. By default,
                        the workers of a script exchange several times per step if an exchange is much shorter than a
                        step.
                    everySteps:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 1000
                      description: >-
                        Number of local steps between the exchanges that a worker on the graph's active side starts.
                        A value above 1 overrides the script's `every` option; 1 has no effect on a script that sets
                        `every`. Defaults to 1, or to the number of steps that an exchange takes.
                    encoding:
                      type: string
                      enum: [Float32, BFloat16, Int8, Delta4, Delta3]
                      description: >-
                        Format in which models are sent. BFloat16 sends half as many bytes as Float32 and Int8 a
                        quarter, both with less precision. Delta4 and Delta3 encode the difference between two models in
                        4 or 3 bits per weight. Defaults to Float32, except that ADPSGD switches to Delta4 or Delta3 on
                        links where Float32 takes too long compared with a step.
                    transport:
                      type: string
                      enum: [Auto, GRPC, NCCL]
                      default: Auto
                      description: >-
                        How models are sent. Auto: over a TCP connection between the two workers, and over gRPC until
                        that is open. Workers on the same GPU, and CPU workers on the same node of a `grapevine run`
                        job, average in shared memory instead, regardless of encoding. GRPC: always over gRPC. NCCL:
                        workers on GPUs use NCCL once both have connected. NCCL does not encrypt, so it requires
                        encryption None.
                    encryption:
                      type: string
                      enum: [MutualTLS, None]
                      default: MutualTLS
                      description: >-
                        Whether workers authenticate each other and encrypt their exchanges. MutualTLS: each pod gets
                        its own token and a certificate that is valid for a day, and workers accept only workers of the
                        same job. None: exchanges are not encrypted, and anyone who knows the job's name can join. In a
                        cluster, the connection to the operator is encrypted either way.
                graph:
                  type: object
                  default: {}
                  description: >-
                    The communication graph, which determines the neighbours that each worker may exchange with. The
                    graph is bipartite: workers on its active side start exchanges, and those on its passive side
                    answer.
                  properties:
                    policy:
                      type: string
                      enum: [Auto, Complete, RandomRegular, Ring, Exponential]
                      default: Auto
                      description: >-
                        Shape of the graph. Auto is Complete for up to 32 workers and RandomRegular for more. With
                        DPSGD, Auto is Ring; with APSGD, it is a star.
                    degree:
                      type: integer
                      format: int32
                      minimum: 2
                      maximum: 64
                      default: 8
                      description: Number of neighbours of each worker in a RandomRegular graph.
                workers:
                  type: object
                  default: {}
                  description: The worker pods. Use workerGroups to add workers with other pod templates.
                  x-kubernetes-validations:
                    # The default, {}, is validated before its fields get their defaults.
                    - rule: "!has(self.minReplicas) || !has(self.replicas) || self.minReplicas <= self.replicas"
                      fieldPath: .minReplicas
                      message: must be at most spec.workers.replicas
                    - rule: "!has(self.maxReplicas) || !has(self.replicas) || self.maxReplicas >= self.replicas"
                      fieldPath: .maxReplicas
                      message: must be at least spec.workers.replicas
                  properties:
                    replicas:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 10000
                      default: 1
                      description: Desired number of workers, excluding workerGroups. kubectl scale sets this field.
                    minReplicas:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 10000
                      default: 1
                      description: >-
                        Minimum number of ready workers, including workerGroups. With fewer, training pauses and the job
                        is Degraded.
                    maxReplicas:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 10000
                      description: Upper limit for replicas. If unset, there is no limit.
                    removeFirst:
                      type: array
                      maxItems: 1000
                      default: []
                      x-kubernetes-list-type: atomic
                      description: Names of the pods to remove first when workers or a worker group is scaled down.
                      items:
                        type: string
                        minLength: 1
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        description: The name of a pod.
                    templateFrom:
                      type: object
                      required: [name]
                      description: >-
                        A PodTemplate to use as a base; template is merged into it. No pods are created until it exists.
                        Changes to the PodTemplate apply only to new pods. Changing the name replaces the pods one at a
                        time.
                      properties:
                        name:
                          type: string
                          minLength: 1
                          maxLength: 253
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          description: >-
                            Name of a PodTemplate in the job's namespace. If there is none, the operator's namespace is
                            searched.
                    template:
                      type: object
                      default: {}
                      x-kubernetes-preserve-unknown-fields: true
                      description: >-
                        Pod template of the workers, at most 64 KiB. Changing it replaces the pods one at a time. All
                        pods share the PersistentVolumeClaims that it names; if one is ReadWriteOnce, they are scheduled
                        on the same node. The pods prefer one zone, unless the template has a podAffinity, a
                        preferred nodeAffinity, or a podAntiAffinity or spread constraint over zones.
                      properties:
                        metadata:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          description: Labels and annotations of the pods.
                        spec:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          description: >-
                            Pod spec: containers, volumes, node selector and so on.
                workerGroups:
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  description: >-
                    Additional workers with their own pod templates, for example with a different number of GPUs. They
                    train the same model as the pods of spec.workers. Groups can be added, changed and removed at any
                    time.
                  items:
                    type: object
                    description: A group of workers that share a pod template.
                    required: [name]
                    properties:
                      name:
                        type: string
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        description: >-
                          Name of the group, unique in the job. It is part of the pod names, and the value of the pod
                          label grapevine.dev/worker-group.
                      replicas:
                        type: integer
                        format: int32
                        minimum: 0
                        maximum: 10000
                        default: 1
                        description: Desired number of workers in the group. kubectl scale does not change it.
                      templateFrom:
                        type: object
                        required: [name]
                        description: >-
                          A PodTemplate to use as a base; the group's template is merged into it. The group does not
                          inherit workers.templateFrom.
                        properties:
                          name:
                            type: string
                            minLength: 1
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            description: >-
                              Name of a PodTemplate in the job's namespace. If there is none, the operator's namespace
                              is searched.
                      template:
                        type: object
                        default: {}
                        x-kubernetes-preserve-unknown-fields: true
                        description: >-
                          Pod template of the group, at most 64 KiB. It does not inherit from workers.template. Changing
                          it replaces the group's pods one at a time.
                        properties:
                          metadata:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            description: Labels and annotations of the pods.
                          spec:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            description: >-
                              Pod spec: containers, volumes, node selector and so on.
                            properties:
                              containers:
                                type: array
                                maxItems: 100
                                x-kubernetes-list-type: atomic
                                description: >-
                                  Containers of the pod, with all standard fields. The first one is the worker.
                                items:
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                  description: A container.
                                  properties:
                                    image:
                                      type: string
                                      maxLength: 4096
                                      description: The container's image. Required for a training script.
                                    command:
                                      type: array
                                      maxItems: 1000
                                      x-kubernetes-list-type: atomic
                                      description: The program and its arguments. Required for a training script.
                                      items:
                                        type: string
                                        maxLength: 65536
                                        description: The program or an argument.
                checkpoint:
                  type: object
                  default: {}
                  description: Where and how often checkpoints are written.
                  properties:
                    path:
                      type: string
                      maxLength: 4096
                      description: >-
                        Checkpoint directory. All workers must share it, for example through a PersistentVolumeClaim in
                        the pod template. If unset, the operator chooses a folder on such a volume: see
                        `status.checkpointPath`. Without one, no checkpoints are written.
                    everySeconds:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 2147483647
                      default: 300
                      description: Seconds between two checkpoints.
                    keep:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 1000
                      default: 3
                      description: >-
                        Number of recent checkpoints to keep. The volume needs space for one more, because the oldest is
                        deleted only after the new one is complete.
                    selfContained:
                      type: boolean
                      description: >-
                        Whether every checkpoint of a script contains its frozen tensors. Otherwise, if these have at
                        least 16 MiB, only the final one does, and the others refer to a shared file. Unset means false.
                failurePolicy:
                  type: object
                  default: {}
                  description: How the job deals with workers that fail or are unhealthy.
                  properties:
                    maxRestarts:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      default: 10
                      description: >-
                        Number of worker failures that the job tolerates. Evictions, lost nodes and scaling do not
                        count.
                    rejectLargeUpdates:
                      type: boolean
                      default: true
                      description: >-
                        If true, an update that is far larger than the worker's earlier ones is discarded before other
                        workers get it. Updates that are not finite are always discarded.
                    stallSeconds:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 2147483647
                      description: >-
                        Seconds after which a worker that has work but makes no progress is replaced, also during an
                        evaluation. If unset, such a worker is reported but not replaced.
                suspend:
                  type: boolean
                  default: false
                  description: >-
                    If true, the job writes a checkpoint and deletes its worker pods. Set it to false to resume.
                activeDeadlineSeconds:
                  type: integer
                  format: int64
                  minimum: 1
                  maximum: 2147483647
                  description: >-
                    Seconds after status.startTime at which the job fails if it has not finished. If unset, there is no
                    deadline.
                ttlSecondsAfterFinished:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 2147483647
                  description: Seconds after which a finished job is deleted. If unset, it is kept.
                managedBy:
                  type: string
                  maxLength: 253
                  description: >-
                    Name of the controller that manages this job. Defaults to the Grapevine operator, which ignores jobs
                    that name another controller.
            status:
              type: object
              description: Current state of the job. The operator writes it.
              properties:
                observedGeneration:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: The metadata.generation that this status is based on.
                startTime:
                  type: string
                  format: date-time
                  maxLength: 40
                  description: When the job started, or was last resumed.
                worldSize:
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 2147483647
                  description: The world size of a script's job, from its first start. See `script.worldSize`.
                checkpointPath:
                  type: string
                  maxLength: 8192
                  description: The checkpoint directory that the operator has chosen, if `checkpoint.path` is unset.
                completionTime:
                  type: string
                  format: date-time
                  maxLength: 40
                  description: When the job ended.
                conditions:
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  description: >-
                    Conditions of the job, in this order: Failed, Succeeded, Suspended, Degraded (too few ready
                    workers), Running, Waiting (its pods do not start), Initialized (pods have been created) and
                    CheckpointFailing (the last checkpoint could not be written). Three more appear when needed:
                    WorkerWarning (a problem that does not stop training), ModelsApart (the workers fail to average
                    their models) and Diverged (the updates of all workers are too large or not finite).
                  items:
                    type: object
                    description: One condition of the job.
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        type: string
                        maxLength: 316
                        pattern: ^[A-Za-z0-9]([-A-Za-z0-9_./]*[A-Za-z0-9])?$
                        description: Type of the condition.
                      status:
                        type: string
                        enum: ["True", "False", Unknown]
                        description: Whether the condition applies.
                      reason:
                        type: string
                        minLength: 1
                        maxLength: 1024
                        pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                        description: Machine-readable reason, in CamelCase.
                      message:
                        type: string
                        maxLength: 32768
                        description: Human-readable details.
                      observedGeneration:
                        type: integer
                        format: int64
                        minimum: 0
                        maximum: 9007199254740991
                        description: The metadata.generation that this condition is based on.
                      lastTransitionTime:
                        type: string
                        format: date-time
                        maxLength: 40
                        description: When the condition's status last changed.
                workers:
                  type: object
                  description: Counts of the job's pods and ready workers.
                  properties:
                    desired:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 10000
                      description: Desired number of pods, excluding workerGroups.
                    active:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      description: >-
                        Number of pods that have not finished and are not being deleted, excluding workerGroups.
                    members:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      description: Number of ready workers, including workerGroups.
                    disrupted:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                      description: Number of pods lost to disruptions so far, such as evictions and lost nodes.
                    restarts:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                      description: Number of pods that failed and were replaced so far.
                    selector:
                      type: string
                      maxLength: 1024
                      description: Label selector of the job's pods, excluding workerGroups. Autoscalers use it.
                workerGroups:
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: atomic
                  description: Pod counts for each entry of spec.workerGroups.
                  items:
                    type: object
                    description: Pod counts of one group.
                    properties:
                      name:
                        type: string
                        maxLength: 63
                        description: Name of the group.
                      desired:
                        type: integer
                        format: int32
                        minimum: 0
                        maximum: 10000
                        description: Desired number of pods in the group.
                      active:
                        type: integer
                        format: int32
                        minimum: 0
                        maximum: 1000000
                        description: Number of the group's pods that have not finished and are not being deleted.
                unhealthyWorkers:
                  type: array
                  maxItems: 32
                  x-kubernetes-list-type: atomic
                  description: The latest problems of single workers, oldest first.
                  items:
                    type: object
                    description: One problem of one worker.
                    properties:
                      member:
                        type: integer
                        format: int64
                        minimum: 0
                        maximum: 9007199254740991
                        description: Id of the worker.
                      pod:
                        type: string
                        maxLength: 253
                        description: Name of its pod.
                      node:
                        type: string
                        maxLength: 253
                        description: Name of its node, or empty if that is unknown.
                      reason:
                        type: string
                        maxLength: 64
                        description: NotFinite, UpdateRejected, UpdatesTooLarge or Stalled.
                      message:
                        type: string
                        maxLength: 1024
                        description: The cause.
                      state:
                        type: string
                        maxLength: 64
                        description: Suspect, Recovered, Replaced or Left.
                progress:
                  type: object
                  description: Progress of the training.
                  properties:
                    samples:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Number of samples processed by all workers together.
                    dataEpoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 100000
                      description: Number of completed epochs.
                    percent:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 100
                      description: Percentage of the training that is complete.
                    samplesPerSecond:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: Throughput of all workers together in samples per second, as a decimal number.
                    remainingSeconds:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Estimated seconds until training is complete, at the current throughput.
                exchange:
                  type: object
                  description: >-
                    The exchange settings in use, whether chosen by the workers or set in the spec. Absent before the
                    first exchange.
                  properties:
                    encoding:
                      type: string
                      maxLength: 32
                      description: Format in which models are sent over the slowest link.
                    everySteps:
                      type: integer
                      format: int64
                      minimum: 1
                      maximum: 9007199254740991
                      description: Recent number of local steps per exchange of a worker's whole model.
                    megabitsPerSecond:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: >-
                        Measured bandwidth of the slowest link in each direction, as a decimal number. Absent if all
                        links are fast.
                bytesSent:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: >-
                    Bytes that the job's workers, including former ones, have sent each other through sockets, for
                    exchanges, state transfers and the final average. It leaves out shared memory, GPU memory, NCCL, and
                    what was sent while no operator ran. It never falls, and is only updated along with other fields.
                graph:
                  type: object
                  description: >-
                    Summary of the communication graph. The full graph is in the CommunicationGraph of the same name.
                  properties:
                    epoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: >-
                        The graph version. It increases whenever the members or the edges change, and is unrelated to
                        training epochs.
                    members:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      description: Number of workers in the graph.
                    edges:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                      description: Number of edges, that is, pairs of workers that may exchange.
                    spectralGap:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: >-
                        Spectral gap of the graph, as a decimal number: how fast averaging mixes the models, from 0
                        (never) to 1 (in one round). It is 2 for two workers, since one exchange makes their models
                        equal.
                result:
                  type: object
                  description: >-
                    Result of the training. A script reports it before it exits, and it is final once the script has
                    exited successfully.
                  properties:
                    loss:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: Loss on the test set, as a decimal number.
                    accuracy:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: Accuracy on the test set, from 0 to 1, as a decimal number.
                    samples:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: >-
                        Number of test samples that loss and accuracy were measured on. Scripts do not report it.
                    metrics:
                      type: object
                      maxProperties: 50
                      description: Other metrics that a training script reported, by name, as decimal numbers.
                      additionalProperties:
                        type: string
                        maxLength: 32
                        pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                        description: Value of the metric.
                    pod:
                      type: string
                      maxLength: 253
                      description: >-
                        The pod whose training script reported the result. The script may still be saving files or
                        writing logs.
                    checkpoint:
                      type: string
                      maxLength: 8192
                      description: Path of the checkpoint with the trained model.
