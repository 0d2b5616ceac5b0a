# A Deployment, and objects that cover the other encodings. The image needs only `sleep` and `httpd` from BusyBox.
apiVersion: v1
kind: Namespace
metadata: { name: shop }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: settings, namespace: shop }
data:
  { "on": "yes", mode: "0644", empty: "", time: "12:30", greeting: 你好, __proto__: "null", page: "<b>a</b>\n  b: c\n" }
binaryData: { blob: AP+A }
---
apiVersion: v1
kind: Secret
metadata: { name: example, namespace: shop }
stringData: { word: example, empty: "" }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data, namespace: shop }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: shop }
spec:
  replicas: 2
  strategy: { rollingUpdate: { maxSurge: 50%, maxUnavailable: 0 } }
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      securityContext: { runAsUser: 0, supplementalGroups: [0, 1000] }
      tolerations: [{ key: busy, operator: Exists, effect: NoExecute, tolerationSeconds: -9007199254740993 }]
      containers:
        - name: web
          image: localhost/cetera:test
          command: [httpd, -f, -p, "8080", -h, /settings]
          ports: [{ name: http, containerPort: 8080 }]
          env: [{ name: WORD, valueFrom: { secretKeyRef: { name: example, key: word, optional: false } } }]
          readinessProbe: { httpGet: { path: /page, port: http }, periodSeconds: 1 }
          livenessProbe: { tcpSocket: { port: 8080 } }
          resources: { requests: { cpu: 10m, memory: 16Mi }, limits: { cpu: 1 } }
          volumeMounts: [{ name: settings, mountPath: /settings }]
      volumes:
        - { name: settings, configMap: { name: settings } }
        - { name: scratch, emptyDir: {} }
        - { name: data, persistentVolumeClaim: { claimName: data } }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: shop }
spec: { selector: { app: web }, ports: [{ port: 80, targetPort: http }] }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web, namespace: shop }
spec:
  rules:
    [{ http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { number: 80 } } } }] } }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: web, namespace: shop }
spec: { minAvailable: 1, selector: { matchLabels: { app: web } } }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: web, namespace: shop }
spec: { minReplicas: 2, maxReplicas: 3, scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: web } }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: agent, namespace: shop }
spec:
  selector: { matchLabels: { app: agent } }
  template:
    metadata: { labels: { app: agent } }
    spec: { containers: [{ name: agent, image: "localhost/cetera:test", command: [sleep, "3600"] }] }
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: { name: low }
value: -10
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: teas.example.com }
spec:
  group: example.com
  scope: Cluster
  names: { kind: Tea, plural: teas }
  versions:
    - name: v1
      served: true
      storage: true
      schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } }
