# A neural network to be trained by gossip. The text of this schema says what `kubectl explain` shows; its rules are
# those of api/validation, which says in its tests where the two have to differ.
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
        # The first condition that holds: they are listed with the most telling one first.
        - {name: State, type: string, jsonPath: '.status.conditions[?(@.status=="True")].type'}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          type: object
          description: >-
            A neural network to be trained by a changing number of workers. Each trains its own copy of the model, and
            they average their copies as spec.algorithm says.
          required: [spec]
          x-kubernetes-validations:
            # A pod is named JOB-SLOT-INCARNATION and its name must do as a host name.
            - rule: self.metadata.name.size() <= 50
              message: metadata.name must have at most 50 characters, so that pod names stay host names
            - rule: "!self.metadata.name.contains('.')"
              message: metadata.name must be lower-case letters, digits and dashes, with no dot
            - rule: >-
                !has(self.spec.workerGroups) ||
                self.spec.workerGroups.all(g, self.metadata.name.size() + g.name.size() <= 49)
              message: >-
                each name in spec.workerGroups must have at most 49 characters together with metadata.name, so that pod
                names stay host names
            # Once there have been pods they have been told these, so from then on they are fixed. The condition
            # Initialized says so and stays, through suspension too.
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
                What to train and with how many workers. algorithm, training, checkpoint.path and exchange.encryption
                are fixed once the job has started; everything else may change at any time.
              x-kubernetes-validations:
                # The schema does not know what is in a pod template. The operator looks for the command.
                - rule: >-
                    has(self.training) || (has(self.workers) && (has(self.workers.templateFrom) ||
                    (has(self.workers.template) && has(self.workers.template.spec))))
                  fieldPath: .training
                  message: >-
                    must name a model and a data set, unless the first container of spec.workers.template has a command
                    that runs a training script
                # The operator would fail a running job to which such a group is added.
                - rule: >-
                    has(self.training) || !has(self.workerGroups) || self.workerGroups.all(g, has(g.templateFrom) ||
                    has(g.template.spec) && has(g.template.spec.containers) && g.template.spec.containers.size() > 0 &&
                    has(g.template.spec.containers[0].image) && g.template.spec.containers[0].image != '' &&
                    has(g.template.spec.containers[0].command) && g.template.spec.containers[0].command.size() > 0)
                  fieldPath: .workerGroups
                  message: >-
                    must each have templateFrom, or a template whose first container has an image and a command, if the
                    pods run a training script; nothing is taken from spec.workers.template
                - rule: "!has(self.training) || !has(self.script)"
                  fieldPath: .script
                  message: must be left out with a built-in model, whose options are in training
                - rule: has(self.training) || self.algorithm == 'ADPSGD'
                  fieldPath: .algorithm
                  message: must be ADPSGD if the pods run a training script; the others are for built-in models
                - rule: self.algorithm == 'ADPSGD' || !has(self.exchange.perStep) || self.exchange.perStep == 1
                  fieldPath: .exchange.perStep
                  message: must be 1 unless the algorithm is ADPSGD
                - rule: >-
                    !has(self.exchange.everySteps) || self.exchange.everySteps == 1 ||
                    (self.algorithm == 'ADPSGD' && (!has(self.exchange.perStep) || self.exchange.perStep == 1))
                  fieldPath: .exchange.everySteps
                  message: must be 1 unless the algorithm is ADPSGD and perStep is 1
                - rule: >-
                    !(self.algorithm in ['APSGD', 'AllReduce']) || !has(self.exchange.encoding) ||
                    self.exchange.encoding == 'Float32'
                  fieldPath: .exchange.encoding
                  message: must be Float32 with APSGD and AllReduce
                - rule: "!(self.algorithm in ['APSGD', 'AllReduce']) || self.exchange.transport != 'NCCL'"
                  fieldPath: .exchange.transport
                  message: must be Auto or GRPC with APSGD and AllReduce
                - rule: self.algorithm != 'APSGD' || self.graph.policy == 'Auto'
                  fieldPath: .graph.policy
                  message: must be Auto with APSGD, in which all members exchange with one of them
                - rule: self.algorithm != 'DPSGD' || self.graph.policy != 'Complete'
                  fieldPath: .graph.policy
                  message: >-
                    must be Auto, RandomRegular, Ring or Exponential with DPSGD, in which members wait for an exchange
                    with each neighbour
              properties:
                algorithm:
                  type: string
                  enum: [ADPSGD, DPSGD, APSGD, AllReduce]
                  default: ADPSGD
                  description: >-
                    How members average their models. ADPSGD: after a step each averages with one random neighbour, and
                    slow members delay nobody. DPSGD: after each step each averages with every neighbour, and waits for
                    them. APSGD: after a step each averages with a central member that does not train. AllReduce: after
                    each step all wait for each other and average their models at once.
                training:
                  type: object
                  description: >-
                    The model, its data set and how it is trained. When left out, the workers run a training script of
                    your own: the first container of workers.template needs a command and an image.
                  required: [model, dataset]
                  x-kubernetes-validations:
                    - rule: >-
                        self.model != 'lenet5' || self.dataset.name == 'mnist' ||
                        (self.dataset.name == 'synthetic' && has(self.dataset.shape) &&
                        self.dataset.shape == [1, 28, 28])
                      fieldPath: .model
                      message: lenet5 takes samples of 1x28x28, as mnist has them; the data set has others
                    - rule: >-
                        !(self.model in ['resnet20', 'resnet56', 'vgg16']) || self.dataset.name == 'cifar10' ||
                        (self.dataset.name == 'synthetic' && has(self.dataset.shape) &&
                        self.dataset.shape == [3, 32, 32])
                      fieldPath: .model
                      message: >-
                        resnet20, resnet56 and vgg16 take samples of 3x32x32, as cifar10 has them; the data set has
                        others
                    - rule: >-
                        !(self.model in ['resnet18', 'resnet50']) || self.dataset.name == 'imagenet' ||
                        (self.dataset.name == 'synthetic' && has(self.dataset.shape) &&
                        self.dataset.shape == [3, 224, 224])
                      fieldPath: .model
                      message: >-
                        resnet18 and resnet50 take samples of 3x224x224, as imagenet has them; the data set has others
                    - rule: double(self.learningRateSchedule.warmupEpochs) <= double(self.epochs)
                      fieldPath: .learningRateSchedule.warmupEpochs
                      message: must be at most spec.training.epochs
                    - rule: self.device != 'CPU' || self.precision != 'TensorFloat32'
                      fieldPath: .precision
                      message: must be Float32 or BFloat16 where device is CPU; TensorFloat32 needs a GPU
                  properties:
                    model:
                      type: string
                      enum: [mlp, lenet5, resnet20, resnet56, vgg16, resnet18, resnet50]
                      description: >-
                        The network: mlp takes samples of any shape, lenet5 takes 1x28x28, resnet20, resnet56 and vgg16
                        take 3x32x32, resnet18 and resnet50 take 3x224x224.
                    dataset:
                      type: object
                      description: What the network is trained and tested on.
                      required: [name]
                      x-kubernetes-validations:
                        - rule: self.name in ['digits', 'synthetic'] || has(self.path)
                          fieldPath: .path
                          messageExpression: "'must be the folder with the files of ' + self.name"
                          message: must be the folder with the files of the data set
                        - rule: "!(self.name in ['digits', 'synthetic']) || !has(self.path)"
                          fieldPath: .path
                          messageExpression: "'must be left out: ' + self.name + ' needs no files'"
                          message: "must be left out: the data set needs no files"
                        - rule: self.name == 'synthetic' || !has(self.shape)
                          fieldPath: .shape
                          message: "must be left out: it is only for the dataset synthetic"
                        - rule: self.name == 'synthetic' || !has(self.classes)
                          fieldPath: .classes
                          message: "must be left out: it is only for the dataset synthetic"
                        - rule: self.name == 'synthetic' || !has(self.samples)
                          fieldPath: .samples
                          message: "must be left out: it is only for the dataset synthetic"
                      properties:
                        name:
                          type: string
                          enum: [digits, mnist, cifar10, imagenet, synthetic]
                          description: >-
                            Name of the data set. digits comes with Grapevine; mnist, cifar10 and imagenet are read from
                            files; synthetic is generated.
                        path:
                          type: string
                          minLength: 1
                          maxLength: 4096
                          description: Folder, in the worker's file system, with the files of the data set.
                        shape:
                          type: array
                          minItems: 3
                          maxItems: 3
                          x-kubernetes-list-type: atomic
                          description: >-
                            For synthetic: channels, height and width of one sample. When left out: 1, 8, 8.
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
                          description: "For synthetic: how many classes there are. When left out: 10."
                        samples:
                          type: integer
                          format: int32
                          minimum: 2
                          maximum: 1000000000
                          description: "For synthetic: how many samples the training set has. When left out: 10000."
                    epochs:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 100000
                      default: 1
                      description: Passes over the data set, by all members together.
                    batchSize:
                      type: integer
                      format: int32
                      minimum: 2
                      maximum: 65536
                      default: 32
                      description: Samples in one batch of one member.
                    learningRate:
                      x-kubernetes-int-or-string: true
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      default: "0.025"
                      x-kubernetes-validations:
                        - rule: double(self) > 0.0 && double(self) <= 1000.0
                          message: must be a number above 0 and at most 1000
                      description: >-
                        Learning rate for the batch of one member, above 0 and at most 1000. learningRateScaling says how
                        it grows with the number of members.
                    learningRateScaling:
                      type: string
                      enum: [Linear, Sqrt, None]
                      default: Linear
                      description: >-
                        How the learning rate grows with the number of members: in proportion, with its square root, or
                        not at all. A member starts at the rate for one worker and raises it gradually: each doubling of
                        the number of members takes at least 50 of its steps. A high rate harms members that rarely
                        exchange: the fewer exchanges per step, the closer Linear comes to Sqrt.
                    learningRateSchedule:
                      type: object
                      default: {}
                      description: How the learning rate changes while the job trains.
                      properties:
                        warmupEpochs:
                          x-kubernetes-int-or-string: true
                          maxLength: 32
                          pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                          default: "0"
                          x-kubernetes-validations:
                            - rule: double(self) >= 0.0 && double(self) <= 100000.0
                              message: must be a number from 0 to 100000
                          description: >-
                            Passes over the data during which the learning rate rises from a tenth to its value.
                        milestones:
                          type: array
                          maxItems: 16
                          default: []
                          x-kubernetes-list-type: atomic
                          x-kubernetes-validations:
                            # Kubernetes 1.29 refuses isSorted() on what map() gives: it knows no bound of its cost.
                            - rule: >-
                                [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14].all(i,
                                i + 1 >= self.size() || double(self[i]) < double(self[i + 1]))
                              message: must be in ascending order, each once
                          description: Passes over the data after which the learning rate is multiplied by factor.
                          items:
                            x-kubernetes-int-or-string: true
                            maxLength: 32
                            pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                            x-kubernetes-validations:
                              - rule: double(self) >= 0.0 && double(self) <= 100000.0
                                message: must be a number from 0 to 100000
                            description: A pass over the data, which may have a fraction.
                        factor:
                          x-kubernetes-int-or-string: true
                          maxLength: 32
                          pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                          default: "0.1"
                          x-kubernetes-validations:
                            - rule: double(self) > 0.0 && double(self) <= 1.0
                              message: must be a number above 0 and at most 1
                          description: What the learning rate is multiplied by at each milestone, above 0 and at most 1.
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
                          message: must be Auto, None or a number above 0 and at most 1000000
                      description: >-
                        Gradients are clipped to this norm. It is a number above 0 and at most 1000000, Auto or None.
                        Auto, the default, is twice the mean of the member's recent norms, and at least 0.2 divided by
                        the learning rate. None turns clipping off.
                    device:
                      type: string
                      enum: [Auto, CPU, GPU]
                      default: Auto
                      description: The device that trains. Auto is a GPU if the worker sees one, and otherwise the CPU.
                    precision:
                      type: string
                      enum: [Float32, TensorFloat32, BFloat16, Float16]
                      default: Float32
                      x-kubernetes-validations:
                        - rule: self != 'Float16'
                          message: must be Float32, TensorFloat32 or BFloat16; Float16 is not available yet
                      description: >-
                        Number format of the computation. TensorFloat32 and BFloat16 are faster than Float32 and less
                        exact. TensorFloat32 needs a GPU; CPUs without instructions for BFloat16 compute in Float32
                        instead.
                    seed:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      default: 1
                      description: Seed of all random choices of the training.
                script:
                  type: object
                  description: Overrides options of the training script that the workers run. Not for built-in models.
                  properties:
                    learningRateScaling:
                      type: string
                      enum: [Linear, Sqrt, None]
                      description: >-
                        How the learning rate grows with the number of workers: in proportion, with its square root, or
                        not at all. It overrides the option `lr_scale` of the script, whose default is the square root.
                exchange:
                  type: object
                  default: {}
                  description: How members average their models with each other.
                  x-kubernetes-validations:
                    - rule: "!has(self.transport) || self.transport != 'NCCL' || self.encryption == 'None'"
                      message: must be Auto or GRPC unless encryption is None, since NCCL does not encrypt
                      fieldPath: .transport
                  properties:
                    perStep:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 64
                      description: >-
                        Exchanges that an active member makes for each step that it trains. 0 means none before the
                        end. When left out: 1 for a built-in model. The workers of a script make several if exchanges
                        are short compared with a step.
                    everySteps:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 1000
                      description: >-
                        Steps that an active member trains for each exchange. It overrides the option `every` of a
                        script. When left out: 1, or as many as an exchange takes.
                    encoding:
                      type: string
                      enum: [Float32, BFloat16, Int8, Delta4, Delta3]
                      description: >-
                        Format in which models are sent. BFloat16 sends half as many bytes as Float32, Int8 a quarter,
                        both less exactly. Delta4 and Delta3 send 4 or 3 bits for each weight, which tell the difference
                        of two models. When left out: Float32, but with ADPSGD a Delta on links on which Float32 takes
                        too long compared with a step.
                    transport:
                      type: string
                      enum: [Auto, GRPC, NCCL]
                      default: Auto
                      description: >-
                        How models are sent. Auto: over a TCP connection between the two members, and over gRPC until
                        that is open. Members on one GPU, and CPU workers of one `grapevine run`, average in shared
                        memory instead, whatever the encoding. GRPC: only over gRPC. NCCL: members on GPUs use NCCL once
                        both have connected. NCCL does not encrypt, so encryption must be None.
                    encryption:
                      type: string
                      enum: [MutualTLS, None]
                      default: MutualTLS
                      description: >-
                        Whether members authenticate themselves and encrypt their exchanges. MutualTLS: each pod gets
                        its own token and a certificate that is valid for a day, and members only talk to members of
                        their job. None: exchanges are not encrypted, and anyone who knows the job's name can take part.
                        The link to the operator is encrypted either way. `grapevine run`, whose members are processes
                        of one machine, never encrypts.
                graph:
                  type: object
                  default: {}
                  description: Who exchanges with whom.
                  properties:
                    policy:
                      type: string
                      enum: [Auto, Complete, RandomRegular, Ring, Exponential]
                      default: Auto
                      description: >-
                        Kind of graph. Auto is Complete up to 32 members, from there on RandomRegular. With DPSGD it is
                        Ring, with APSGD a star.
                    degree:
                      type: integer
                      format: int32
                      minimum: 2
                      maximum: 64
                      default: 8
                      description: How many neighbours each member has in a RandomRegular graph.
                workers:
                  type: object
                  default: {}
                  description: The pods that train. workerGroups adds pods of other kinds.
                  x-kubernetes-validations:
                    # The default, {}, is judged before the fields inside have theirs.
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
                      description: How many workers there should be, besides workerGroups. kubectl scale changes it.
                    minReplicas:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 10000
                      default: 1
                      description: With fewer members than this, of all groups together, the job waits and is Degraded.
                    maxReplicas:
                      type: integer
                      format: int32
                      minimum: 1
                      maximum: 10000
                      description: Upper limit of replicas. When left out there is no limit.
                    removeFirst:
                      type: array
                      maxItems: 1000
                      default: []
                      x-kubernetes-list-type: atomic
                      description: Names of the pods to remove first when replicas is lowered, here or in a group.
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
                        A PodTemplate that template is laid over. Pods are made once it exists. A change of the
                        PodTemplate holds for new pods only; another name replaces the pods one by one.
                      properties:
                        name:
                          type: string
                          minLength: 1
                          maxLength: 253
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          description: Name of a PodTemplate in the job's namespace, or else in the operator's.
                    template:
                      type: object
                      default: {}
                      x-kubernetes-preserve-unknown-fields: true
                      description: >-
                        An ordinary pod template of at most 64 KiB for the workers. A change replaces the pods one by
                        one. All pods share the PersistentVolumeClaims that it names; where one is ReadWriteOnce they
                        are kept on one node.
                      properties:
                        metadata:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          description: Labels and annotations of the pods.
                        spec:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          description: The pods' containers, volumes, node selector and the like.
                workerGroups:
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  description: >-
                    More workers, with other pod templates, such as pods with another number of GPUs. They train the
                    same model together with those of workers. Groups may be added, changed and removed at any time.
                  items:
                    type: object
                    description: Workers with one pod template.
                    required: [name]
                    properties:
                      name:
                        type: string
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        description: >-
                          Name of the group, unique in the job. It is part of the names of its pods, and their label
                          grapevine.dev/worker-group.
                      replicas:
                        type: integer
                        format: int32
                        minimum: 0
                        maximum: 10000
                        default: 1
                        description: How many workers the group should have. kubectl scale does not change it.
                      templateFrom:
                        type: object
                        required: [name]
                        description: >-
                          A PodTemplate that the group's template is laid over, as in workers; nothing is taken from
                          workers.templateFrom.
                        properties:
                          name:
                            type: string
                            minLength: 1
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            description: Name of a PodTemplate in the job's namespace, or else in the operator's.
                      template:
                        type: object
                        default: {}
                        x-kubernetes-preserve-unknown-fields: true
                        description: >-
                          A pod template of at most 64 KiB; nothing is taken from workers.template. A change
                          replaces the pods of this group one by one.
                        properties:
                          metadata:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            description: Labels and annotations of the pods.
                          spec:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            description: The pods' containers, volumes, node selector and the like.
                            properties:
                              containers:
                                type: array
                                maxItems: 100
                                x-kubernetes-list-type: atomic
                                description: Ordinary containers, with all their fields. The first one is the worker.
                                items:
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                  description: A container.
                                  properties:
                                    image:
                                      type: string
                                      maxLength: 4096
                                      description: The container's image. A training script needs one.
                                    command:
                                      type: array
                                      maxItems: 1000
                                      x-kubernetes-list-type: atomic
                                      description: The program and its arguments. A training script needs them.
                                      items:
                                        type: string
                                        maxLength: 65536
                                        description: The program or an argument.
                checkpoint:
                  type: object
                  default: {}
                  description: Where and how often the state of the training is saved.
                  properties:
                    path:
                      type: string
                      maxLength: 4096
                      description: >-
                        Folder, in the workers' file system, that all of them share, as on a PersistentVolumeClaim of
                        the template. When left out nothing is saved.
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
                        How many of the latest checkpoints are kept. The volume needs room for one more, because an old
                        one is only deleted once the new one is complete.
                failurePolicy:
                  type: object
                  default: {}
                  description: When the job fails.
                  properties:
                    maxRestarts:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      default: 10
                      description: >-
                        How many worker failures the job tolerates. Evictions, lost nodes and scaling do not count.
                suspend:
                  type: boolean
                  default: false
                  description: Whether to write a checkpoint and delete the workers, but keep the job.
                activeDeadlineSeconds:
                  type: integer
                  format: int64
                  minimum: 1
                  maximum: 2147483647
                  description: Seconds after its start at which an unfinished job fails. When left out there is no limit.
                ttlSecondsAfterFinished:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 2147483647
                  description: Seconds after its end at which the job is deleted. When left out it stays.
                managedBy:
                  type: string
                  maxLength: 253
                  description: >-
                    Name of the controller that manages this job. When left out it is Grapevine's operator, which
                    ignores jobs that name another controller.
            status:
              type: object
              description: Current state of the job. The operator writes it.
              properties:
                observedGeneration:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: The metadata.generation that this status is about.
                startTime:
                  type: string
                  format: date-time
                  maxLength: 40
                  description: When the job started, or was last resumed.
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
                    State of the job: Failed, Succeeded, Suspended, Degraded (too few members), Running, Waiting (its
                    pods do not start), Initialized (it has had pods) and CheckpointFailing (the last checkpoint could
                    not be written), in this order; then WorkerWarning, for a problem that does not stop training, and
                    ModelsApart, if members do not average their models.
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
                        description: Reason in one word, for programs.
                      message:
                        type: string
                        maxLength: 32768
                        description: Explanation for people.
                      observedGeneration:
                        type: integer
                        format: int64
                        minimum: 0
                        maximum: 9007199254740991
                        description: The metadata.generation that this is about.
                      lastTransitionTime:
                        type: string
                        format: date-time
                        maxLength: 40
                        description: When status changed last.
                workers:
                  type: object
                  description: The job's pods and members.
                  properties:
                    desired:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 10000
                      description: How many pods there should be now, without those of workerGroups.
                    active:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      description: Pods that have neither ended nor are being deleted, without those of workerGroups.
                    members:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      description: Workers that take part in the training now, of all groups together.
                    disrupted:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                      description: Pods lost to disruptions so far, such as evictions and lost nodes.
                    restarts:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                      description: Pods that failed and were replaced so far.
                    selector:
                      type: string
                      maxLength: 1024
                      description: The label selector of the job's pods without those of workerGroups, for autoscalers.
                workerGroups:
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: atomic
                  description: The pods of each of spec.workerGroups.
                  items:
                    type: object
                    description: The pods of one group.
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
                        description: How many pods the group should have now.
                      active:
                        type: integer
                        format: int32
                        minimum: 0
                        maximum: 1000000
                        description: The group's pods that have neither ended nor are being deleted.
                progress:
                  type: object
                  description: How far the training is.
                  properties:
                    samples:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Samples trained on so far, by all members together.
                    dataEpoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 100000
                      description: Passes over the data set that are done.
                    percent:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 100
                      description: Share of the training that is done, in percent.
                    samplesPerSecond:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: Samples trained on in a second, by all members together, as a decimal number.
                    remainingSeconds:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Seconds until the training is done, at the present rate.
                exchange:
                  type: object
                  description: How members exchange, as they have chosen or as the spec says. Absent before the first exchange.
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
                      description: Steps that a member has recently made for each exchange of its whole model.
                    megabitsPerSecond:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: >-
                        Measured speed of the slowest link in each direction, as a decimal number. Absent if all links
                        are fast.
                graph:
                  type: object
                  description: The communication graph in figures. The graph itself is the CommunicationGraph of the same name.
                  properties:
                    epoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Version number of members and edges together. It only ever grows.
                    members:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 1000000
                      description: How many members there are in the graph.
                    edges:
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                      description: How many pairs may exchange.
                    spectralGap:
                      type: string
                      maxLength: 32
                      pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                      description: >-
                        How fast averaging mixes the models over the graph, from 0 (never) to 1 (in one round), as a
                        decimal number. Two members have 2: one exchange makes them equal.
                result:
                  type: object
                  description: >-
                    Result of the training. A script reports it before it ends, and it counts once the script has ended
                    without an error.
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
                      description: Share of the test set that is classified correctly, from 0 to 1, as a decimal number.
                    samples:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Number of test samples behind loss and accuracy. Scripts do not report it.
                    metrics:
                      type: object
                      maxProperties: 50
                      description: Other metrics that a training script reported, by name, as decimal numbers.
                      additionalProperties:
                        type: string
                        maxLength: 32
                        pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                        description: One measured value.
                    pod:
                      type: string
                      maxLength: 253
                      description: The pod whose training script gave the result. It may still save files and print.
                    checkpoint:
                      type: string
                      maxLength: 8192
                      description: The file with the trained model.
