# nfpm configuration for the .deb and .rpm packages. ./package sets the variables; TREE is the staged file tree.
name: tidemill
arch: ${ARCH}
platform: linux
version: ${VERSION}
release: "1"
section: database
priority: optional
maintainer: The Tidemill authors <tidemill@localhost>
description: |
  Workflow broker for BPMN processes
  Tidemill executes BPMN processes durably. It is a single binary that needs no
  database or other service. Zeebe and Camunda 8 clients connect to it without
  changes, over gRPC or REST.
license: Apache-2.0
contents:
  - {src: "${TREE}/", dst: /, type: tree, expand: true}
  - {src: "${SETTINGS}", dst: /etc/tidemill/tidemill.toml, type: config|noreplace, expand: true}
  - {dst: /etc/tidemill, type: dir, file_info: {mode: 0755}}
scripts:
  postinstall: packaging/system/scripts/after-install.sh
  preremove: packaging/system/scripts/before-remove.sh
  postremove: packaging/system/scripts/after-remove.sh
recommends:
  - ca-certificates
  - tzdata
rpm:
  group: Applications/Databases
  buildhost: localhost
