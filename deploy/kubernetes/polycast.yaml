# An agent on each node, and each node's container engine set up to ask it for images first. docs/operating/kubernetes.md tells how to use this.
apiVersion: v1
kind: Namespace
metadata:
  name: polycast
  labels:
    # The agents need the network and files of their nodes.
    pod-security.kubernetes.io/enforce: privileged
---
# GKE admits pods of this priority only to a namespace that has a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: agents
  namespace: polycast
spec:
  hard:
    pods: 1M
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [system-node-critical]
---
# Agents join at this service's address. It leads to one of them, which reports all the others.
apiVersion: v1
kind: Service
metadata:
  name: join
  namespace: polycast
spec:
  # In a new cluster, agents become ready only after they have found each other, so the service must also lead to unready ones.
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
      # The cluster's name server is a pod, whose own image may come through the mirror.
      dnsPolicy: Default
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: setup
          image: polycast:0.7.0
          command:
            - sh
            - -c
            - |
              timeout 120 polycast "$@" ||
                echo 'What to do: setup has failed, so this node may pull without the mirror. This log has the cause.' | tee /dev/termination-log
              # The agent gets copies, because a mount of a path that the node lacks would keep it from starting.
              [ ! -d /host/etc/polycast/engines ] || cp -R /host/etc/polycast/engines/. /engine-settings
              for bundle in etc/ssl/certs/ca-certificates.crt etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem var/lib/ca-certificates/ca-bundle.pem; do
                [ -f /host/$bundle ] && cat /host/$bundle
              done > /authorities/ca-certificates.crt
              exit 0
            - setup
          args: [image, setup, --root, /host]
          securityContext:
            # SELinux lets nobody else write the node's files.
            privileged: true
          volumeMounts:
            - name: node
              mountPath: /host
            - name: engine-settings
              mountPath: /engine-settings
            - name: authorities
              mountPath: /authorities
      containers:
        - name: agent
          image: polycast:0.7.0
          command:
            - sh
            - -c
            - |
              case $POLYCAST_ADVERTISE in *:*) any=:: ;; *) any=0.0.0.0 ;; esac
              exec polycast "$@" --bind=$any
            - agent
          args:
            - agent
            - --insecure
            # MetalLB uses this port too. Where it runs, replace the number everywhere in this file.
            - --gossip-port=7946
            - --join=[$(JOIN_SERVICE_HOST)]:7946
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
              # On a cluster of one node, ask for 1.
              path: /readyz?members=2
          startupProbe:
            httpGet:
              host: 127.0.0.1
              port: 7948
              path: /healthz
            periodSeconds: 2
            failureThreshold: 300
          # A hung agent holds its node's pulls until it is killed, which takes 50 s at most.
          livenessProbe:
            httpGet:
              host: 127.0.0.1
              port: 7948
              path: /healthz
            periodSeconds: 8
            timeoutSeconds: 8
            failureThreshold: 5
            terminationGracePeriodSeconds: 2
          resources:
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
            - name: gossip
              mountPath: /etc/polycast/gossip
              readOnly: true
            - name: engine-settings
              mountPath: /etc/polycast/engines
              readOnly: true
            - name: authorities
              mountPath: /etc/ssl/certs
              readOnly: true
      volumes:
        - name: engine-settings
          emptyDir: {}
        - name: authorities
          emptyDir: {}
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
