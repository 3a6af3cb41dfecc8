# Who may exchange with whom in a TrainingJob: written by the operator, for people and for the operator's next
# leader to read. Workers are told their neighbours over their own stream, never from here.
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
            The communication graph of the TrainingJob of the same name, which owns it: its members and who may
            average models with whom. The operator writes it.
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
                  description: Version number of members and edges together. It only ever grows.
                lastEpoch:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: Upper bound of the epochs issued so far.
                lastMember:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 9007199254740991
                  description: Upper bound of the member ids issued so far.
                members:
                  type: array
                  maxItems: 10000
                  description: The members, that is, the workers that take part now.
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
                        description: The member's number, never used again in this job.
                      pod:
                        type: string
                        maxLength: 253
                        description: >-
                          Name of its pod. Very large graphs leave out the job's name, so that the value begins with a
                          dash.
                      address:
                        type: string
                        maxLength: 320
                        description: Where its neighbours reach it, as host:port.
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
                        description: When it became a member. Left out in the largest graphs.
                edges:
                  type: array
                  maxItems: 500000
                  description: >-
                    Pairs of members that may average their models. Empty if they are too many for one object.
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
                    How fast averaging mixes the models over the graph, from 0 (never) to 1 (in one round), as a decimal
                    number. Two members have 2: one exchange makes them equal.
                reason:
                  type: string
                  maxLength: 1024
                  description: Why the graph changed last.
                progress:
                  type: object
                  description: >-
                    The job's progress when this was written. A new leader continues from it. status.progress of the
                    TrainingJob is more recent.
                  required: [samples, dataEpoch, done]
                  properties:
                    samples:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Samples trained on, each counted once.
                    dataEpoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: The first pass over the data with samples left, counted from 0.
                    samplesPerDataEpoch:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: Samples in one pass over the data.
                    batchSize:
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 9007199254740991
                      description: The size of the batches that done counts. A script's members may train on others.
                    done:
                      type: array
                      maxItems: 20000
                      description: Ranges of finished batches in this pass and later ones.
                      x-kubernetes-list-type: atomic
                      items:
                        type: array
                        minItems: 3
                        maxItems: 3
                        description: One range, as the pass, its first batch, and the batch after its last.
                        x-kubernetes-list-type: atomic
                        items:
                          type: integer
                          format: int64
                          minimum: 0
                          maximum: 9007199254740991
                          description: A number of a pass or of a batch.
