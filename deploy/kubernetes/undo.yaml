# Sets the container engines of all nodes back. Apply it when the DaemonSet of polycast.yaml is deleted; when its own pods are ready, all nodes are as before.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: undo
  namespace: polycast
spec:
  selector:
    matchLabels:
      app: undo
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 100%
  template:
    metadata:
      labels:
        app: undo
    spec:
      hostNetwork: true
      tolerations:
        - operator: Exists
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 0
      initContainers:
        - name: undo
          image: polycast:0.7.0
          args: [image, setup, --undo, --root, /host]
          securityContext:
            privileged: true
          volumeMounts:
            - name: node
              mountPath: /host
      containers:
        # Kubernetes restarts a DaemonSet's pod when it ends, so this container keeps it running.
        - name: done
          image: polycast:0.7.0
          command: [sleep, infinity]
      volumes:
        - name: node
          hostPath:
            path: /
