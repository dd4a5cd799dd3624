apiVersion: v2
name: chronik
description: A cluster of Chronik, a Kafka-compatible broker
type: application
version: 0.5.0-dev
appVersion: 0.5.0-dev
# A node takes its ID from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
home: https://github.com/chronik-stream/chronik
keywords: [kafka, streaming]
