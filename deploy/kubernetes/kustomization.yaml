# kubectl apply -k deploy/kubernetes           (docs/operate/kubernetes.md)
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - holdfast.yaml
  # - shards.yaml
# patches:
#   - path: all-pods.yaml
# Where you have pushed the image to.
images:
  - name: holdfast
    newName: holdfast
    newTag: latest
