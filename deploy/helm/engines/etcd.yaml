# etcd with mutual TLS for ../cluster.yaml. Needs cert-manager. Replace the image.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: veltrix-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: veltrix-etcd-ca
spec:
  secretName: veltrix-etcd-ca
  issuerRef: {name: veltrix-self-signed}
  commonName: veltrix-etcd-ca
  isCA: true
  duration: 262800h
  privateKey: {rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: veltrix-etcd
spec:
  ca: {secretName: veltrix-etcd-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: veltrix-etcd-member
spec:
  secretName: veltrix-etcd-member
  issuerRef: {name: veltrix-etcd}
  commonName: etcd
  dnsNames: [veltrix-etcd-0.veltrix-etcd, veltrix-etcd-1.veltrix-etcd, veltrix-etcd-2.veltrix-etcd]
  usages: [digital signature, key encipherment, server auth, client auth]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: veltrix-etcd-client
spec:
  secretName: veltrix-etcd-client
  issuerRef: {name: veltrix-etcd}
  commonName: veltrix
  # Veltrix reads its certificate at the start, so restart the pods at least once a year.
  duration: 17520h
  renewBefore: 8760h
  usages: [digital signature, key encipherment, client auth]
---
apiVersion: v1
kind: Service
metadata:
  name: veltrix-etcd
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members must find each other to become ready
  selector: {app.kubernetes.io/name: veltrix-etcd}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: veltrix-etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: veltrix-etcd}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: veltrix-etcd
spec:
  replicas: 3
  serviceName: veltrix-etcd
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: veltrix-etcd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: veltrix-etcd}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: veltrix-etcd}
      containers:
        - name: etcd
          image: registry.example.org/etcd:v3.6.4
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command:
            - etcd
            - --name=$(POD)
            - --data-dir=/data/etcd
            - --listen-client-urls=https://0.0.0.0:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=https://$(POD).veltrix-etcd:2379
            - --initial-advertise-peer-urls=https://$(POD).veltrix-etcd:2380
            - "--initial-cluster=veltrix-etcd-0=https://veltrix-etcd-0.veltrix-etcd:2380,\
              veltrix-etcd-1=https://veltrix-etcd-1.veltrix-etcd:2380,\
              veltrix-etcd-2=https://veltrix-etcd-2.veltrix-etcd:2380"
            - --heartbeat-interval=50
            - --election-timeout=500
            - --auto-compaction-retention=1h
            - --client-cert-auth
            - --trusted-ca-file=/tls/ca.crt
            - --cert-file=/tls/tls.crt
            - --key-file=/tls/tls.key
            - --peer-client-cert-auth
            - --peer-cert-allowed-cn=etcd
            - --peer-trusted-ca-file=/tls/ca.crt
            - --peer-cert-file=/tls/tls.crt
            - --peer-key-file=/tls/tls.key
          readinessProbe:
            httpGet: {path: /health, port: 2381}
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls}
      volumes:
        - name: tls
          secret: {secretName: veltrix-etcd-member}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
