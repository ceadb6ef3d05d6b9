apiVersion: v2
name: tidemill
description: A cluster of Tidemill, a durable BPMN workflow broker compatible with Camunda 8 clients
type: application
# ./package replaces these with the release version.
version: 0.0.0
appVersion: "0.0.0"
# Node IDs come from the pod index label, which was added in Kubernetes 1.28.
kubeVersion: ">=1.28.0-0"
keywords: [bpmn, workflow, zeebe]
