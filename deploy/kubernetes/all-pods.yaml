# A patch that adds the pods of shards.yaml to the service `holdfast`, so that it outlasts the loss of all pods of
# shard 0. Idle pods then are unready, and use up the disruption budget: see docs/operate/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
spec:
  selector:
    app.kubernetes.io/name: null
    holdfast/node: "true"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast-shards
spec:
  template:
    spec:
      containers:
        - name: holdfast
          readinessProbe:
            httpGet: {path: "/readyz?voter&any-shard", port: http}
