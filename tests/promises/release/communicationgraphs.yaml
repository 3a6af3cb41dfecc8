# The operator writes this resource for users and for the next elected operator. Workers do not read it: they get
# their neighbours from the coordinator.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: communicationgraphs.grapevine.dev
spec:
  group: grapevine.dev
  scope: Namespaced
  names:
    kind: CommunicationGraph
    listKind: CommunicationGraphList
    plural: communicationgraphs
    singular: communicationgraph
    shortNames: [cgraph]
    categories: [grapevine]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Epoch, type: integer, jsonPath: .status.epoch}
        - {name: Gap, type: string, jsonPath: .status.spectralGap}
        - {name: Reason, type: string, jsonPath: .status.reason}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          type: object
          description: >-
            A CommunicationGraph lists the members (ready workers) of the TrainingJob of the same name, and which of
            them may exchange with each other. The operator writes it, and the job owns it.
          properties:
            apiVersion:
              type: string
              maxLength: 253
              description: Version of this object's schema, grapevine.dev/v1alpha1.
            kind:
              type: string
              maxLength: 63
              description: CommunicationGraph.
            metadata:
              type: object
            status:
              type: object
              description: The current graph.
              required: [epoch, members, edges, spectralGap]
              properties:
                epoch:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: >-
                    The graph version. It increases whenever the members or the edges change, and is unrelated to
                    training epochs.
                lastEpoch:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: Upper bound of the graph versions issued so far.
                lastMember:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: Upper bound of the member ids issued so far.
                members:
                  type: array
                  maxItems: 10000
                  description: The job's ready workers.
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    description: One member.
                    required: [id, pod, address, side]
                    properties:
                      id:
                        type: integer
                        format: int64
                        minimum: 1
                        maximum: 9007199254740991
                        description: The member's id, which is never reused within the job.
                      pod:
                        type: string
                        maxLength: 253
                        description: >-
                          Name of the member's pod. In very large graphs the job's name is omitted, so the value begins
                          with a dash.
                      address:
                        type: string
                        maxLength: 320
                        description: The host:port at which its neighbours reach the member.
                      side:
                        type: string
                        enum: [active, passive]
                        description: >-
                          An active member starts exchanges, a passive one answers. Each edge joins an active and a
                          passive member.
                      since:
                        type: string
                        format: date-time
                        maxLength: 40
                        description: When it became a member. Omitted in very large graphs.
                edges:
                  type: array
                  maxItems: 500000
                  description: >-
                    Pairs of members that may exchange. Empty if the list is too large to store in one object.
                  x-kubernetes-list-type: atomic
                  items:
                    type: array
                    minItems: 2
                    maxItems: 2
                    description: One edge, as the ids of its active and its passive member.
                    x-kubernetes-list-type: atomic
                    items:
                      type: integer
                      format: int64
                      minimum: 1
                      maximum: 9007199254740991
                      description: The id of a member.
                spectralGap:
                  type: string
                  maxLength: 32
                  pattern: ^[-+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]{1,3})?$
                  description: >-
                    Spectral gap of the graph, as a decimal number: how fast averaging mixes the models, from 0 (never)
                    to 1 (in one round). It is 2 for two workers, since one exchange makes their models equal.
                reason:
                  type: string
                  maxLength: 1024
                  description: Reason for the last change to the graph.
                progress:
                  type: object
                  description: >-
                    The job's progress when this object was written. A newly elected operator resumes from it. The
                    TrainingJob's status.progress is more recent.
                  required: [samples, dataEpoch, done]
                  properties:
                    samples:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Number of samples processed, not counting batches that were repeated after a failure.
                    dataEpoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: The first incomplete epoch, counted from 0.
                    stepBatches:
                      type: integer
                      format: int64
                      minimum: 1
                      maximum: 9007199254740991
                      description: The batches in a step of all workers, if the job's world size is above 1.
                    samplesPerDataEpoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Number of samples in an epoch.
                    batchSize:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: >-
                        Batch size that the ranges in done refer to. The workers of a script may use other batch sizes.
                    done:
                      type: array
                      maxItems: 20000
                      description: Ranges of finished batches in dataEpoch and later epochs.
                      x-kubernetes-list-type: atomic
                      items:
                        type: array
                        minItems: 3
                        maxItems: 3
                        description: One range, as [epoch, first batch, last batch + 1].
                        x-kubernetes-list-type: atomic
                        items:
                          type: integer
                          format: int64
                          minimum: 0
                          maximum: 9007199254740991
                          description: An epoch or a batch index.
