apiVersion: v2
name: grapevine
description: Kubernetes operator for elastic, decentralised training of neural networks (AD-PSGD).
type: application
# Both must equal the version in CMakeLists.txt, since the chart passes flags to that version of the operator.
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.29.0-0"
keywords: [machine-learning, training, gossip, operator]
