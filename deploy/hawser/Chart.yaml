apiVersion: v2
name: hawser
description: A replicated store for the state of AI agents
type: application
version: 0.10.0
appVersion: "0.10.0"
kubeVersion: ">=1.27.0-0"
home: https://github.com/hawserdb/hawser
