apiVersion: v2
name: grapevine
description: Trains neural networks by gossip, on any number of workers that come and go.
type: application
# Both are those of project() in CMakeLists.txt: a chart belongs to the operator whose flags it names.
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.29.0-0"
keywords: [machine-learning, training, gossip, operator]
