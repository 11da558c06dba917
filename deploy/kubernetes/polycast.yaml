# An agent on each node, and each node's container engine set up to ask it for images first. docs/operating/images.md tells how to use this.
apiVersion: v1
kind: Namespace
metadata:
  name: polycast
  labels:
    # The agents need the network and files of their nodes.
    pod-security.kubernetes.io/enforce: privileged
---
# The name that agents find each other by: it stands for the addresses of all nodes.
apiVersion: v1
kind: Service
metadata:
  name: agents
  namespace: polycast
spec:
  clusterIP: None
  # A new cluster has no agent that is ready before they have found each other.
  publishNotReadyAddresses: true
  selector:
    app: polycast
  ports:
    - name: gossip
      port: 7946
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: polycast
  namespace: polycast
spec:
  selector:
    matchLabels:
      app: polycast
  updateStrategy:
    rollingUpdate:
      # Nodes whose agent restarts pull from the registries meanwhile.
      maxUnavailable: 5%
  template:
    metadata:
      labels:
        app: polycast
    spec:
      # On the node's own network the mirror is there before any network plugin, and refuses at once while it is stopped.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: setup
          image: polycast:0.2.0
          args: [image, setup, --root, /host]
          securityContext:
            # SELinux lets nobody else write the node's files.
            privileged: true
          volumeMounts:
            - name: node
              mountPath: /host
      containers:
        - name: agent
          image: polycast:0.2.0
          args:
            - agent
            - --insecure
            - --bind=0.0.0.0
            - --join=agents.polycast.svc
            - --gossip-key-file=/etc/polycast/gossip/key
            # kubelet removes images when 85 % of a disk are taken, whoever took them.
            - --quota=10%
            - --keep-free=25%
          securityContext:
            # As above, for its data: SELinux lets no other container write a directory of the node.
            seLinuxOptions:
              level: s0
              type: spc_t
          env:
            - name: POLYCAST_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POLYCAST_ADVERTISE
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
          readinessProbe:
            httpGet:
              host: 127.0.0.1
              port: 7948
              path: /readyz
          livenessProbe:
            httpGet:
              host: 127.0.0.1
              port: 7948
              path: /healthz
            periodSeconds: 30
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
            - name: gossip
              mountPath: /etc/polycast/gossip
              readOnly: true
      volumes:
        - name: node
          hostPath:
            path: /
        - name: data
          hostPath:
            path: /var/lib/polycast
            type: DirectoryOrCreate
        - name: gossip
          secret:
            secretName: gossip
            defaultMode: 0400
