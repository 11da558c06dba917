# A secured cluster: one seed, an agent on each node, and each node's container engine set up to ask its agent for images first.
# docs/reference/behaviour.md#kubernetes-without-helm tells how to use this.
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
        # Only this container has the join token, because orders can read the agent's files.
        - name: join
          image: polycast:0.7.0
          command:
            - sh
            - -ec
            - |
              token=/etc/polycast-secret/token
              until [ -s $token ]; do echo 'waiting for the seed to fill the secret node-token'; sleep 3; done
              join="polycast join [$SEED_SERVICE_HOST]:7947 --token -"
              if [ -e /var/lib/polycast/trust/node.pem ]; then
                timeout 15 $join < $token || echo 'starting with the certificate that is here'
              else
                until $join < $token; do sleep 3; done
              fi
          securityContext:
            # SELinux lets no other container write a directory of the node.
            seLinuxOptions:
              level: s0
              type: spc_t
          env:
            - name: POLYCAST_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
            - name: token
              mountPath: /etc/polycast-secret
              readOnly: true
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
            # MetalLB uses this port too. Where it runs, replace the number everywhere in this file.
            - --gossip-port=7946
            - --join=[$(SEED_SERVICE_HOST)]:7946
            - --join=[$(JOIN_SERVICE_HOST)]:7946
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
              path: /readyz?members=2&seeds=1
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
        - name: token
          secret:
            secretName: node-token
            defaultMode: 256
---
# The seed fills these two secrets. They have no data here, so applying this file again keeps their tokens.
apiVersion: v1
kind: Secret
metadata:
  name: node-token
  namespace: polycast
---
apiVersion: v1
kind: Secret
metadata:
  name: seed-token
  namespace: polycast
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: seed
  namespace: polycast
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tokens
  namespace: polycast
rules:
  - { apiGroups: [''], resources: [secrets], resourceNames: [seed-token, node-token], verbs: [get, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tokens
  namespace: polycast
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: tokens }
subjects:
  - { kind: ServiceAccount, name: seed, namespace: polycast }
---
apiVersion: v1
kind: Service
metadata:
  name: seed
  namespace: polycast
spec:
  selector:
    app: polycast-seed
  ports:
    - name: gossip
      port: 7946
    - name: swarm
      port: 7947
---
# The seed holds the cluster's authority and admits the nodes. For more than one seed, use the Helm chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: seed
  namespace: polycast
spec:
  serviceName: seed
  selector:
    matchLabels:
      app: polycast-seed
  template:
    metadata:
      labels:
        app: polycast-seed
      annotations:
        kubectl.kubernetes.io/default-container: agent
    spec:
      serviceAccountName: seed
      automountServiceAccountToken: false
      dnsPolicy: Default
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: init
          image: polycast:0.7.0
          command:
            - sh
            - -ec
            - |
              [ ! -e /var/lib/polycast/trust/node.pem ] || exit 0
              until polycast kubernetes claim-founding seed-token "$HOSTNAME"; do
                echo 'If the seed has lost its volume, restore a backup. Or create a new cluster, and then restart the agents:'
                echo "  kubectl -n polycast patch secret seed-token -p 'data: null'"
                sleep 3
              done
              # The output has a token, which does not belong in a log.
              exec polycast init --address "[$SEED_SERVICE_HOST]:7947" > /dev/null
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
            - name: account
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
      containers:
        - name: agent
          image: polycast:0.7.0
          command:
            - sh
            - -c
            - |
              case $POLYCAST_ADVERTISE in *:*) any=:: ;; *) any=0.0.0.0 ;; esac
              exec polycast "$@" --bind=$any "--metrics-bind=[$any]:7951"
            - agent
          args:
            - agent
            - --seed
            - --gossip-port=7946
            - --join=[$(JOIN_SERVICE_HOST)]:7946
            - --quota=80%
            # Pod networks carry no multicast, and no engine asks a seed for images.
            - --no-discovery
            - --no-multicast
            - --mirror=off
          env:
            - name: POLYCAST_ADVERTISE
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          startupProbe:
            httpGet:
              port: 7951
              path: /healthz
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet:
              port: 7951
              path: /healthz
            periodSeconds: 8
            timeoutSeconds: 8
            failureThreshold: 5
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
        - name: tokens
          image: polycast:0.7.0
          # A container's first process ignores SIGTERM until it has a handler, and a shell has one at once.
          command: [sh, -c, 'trap exit TERM; polycast "$@" & wait $!', tokens]
          args: [kubernetes, keep-tokens, --seeds=seed-token, --nodes=node-token]
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
              readOnly: true
            - name: account
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
      volumes:
        # The agent's container does not get this token, because orders can read its files.
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
              - downwardAPI: { items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }] }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # Without a default StorageClass, add storageClassName.
        resources:
          requests:
            storage: 10Gi
