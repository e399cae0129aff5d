apiVersion: v2
name: holdfast
description: A Raft-replicated server for SQL tables, keys and event topics
type: application
version: 0.7.0
appVersion: 0.7.0
