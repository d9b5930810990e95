# `etched-sim fuzz` on twenty machines. Build the image as campaign.yaml describes, replace REGISTRY, and give a volume
# that all of them can write.
#
# Each pod searches with its own random seed, and picks up the runs that the others add to /results/corpus. A pod that
# starts again continues from that corpus. /results/failures has one directory for each cause, and a pod that has met a
# failure exits with an error at the end of its time.
apiVersion: batch/v1
kind: Job
metadata:
  name: fuzz
spec:
  completionMode: Indexed
  completions: 20
  parallelism: 20
  backoffLimitPerIndex: 3
  # These codes report findings, so another attempt would only double the time.
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes:
          operator: In
          values: [10, 11, 12, 14, 101]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: simulator
          image: REGISTRY/etched-simulator
          command: [etched-sim, fuzz, /results, --for, 8h, --jobs, "4"]
          resources:
            requests:
              cpu: "4"
              memory: 4Gi
          volumeMounts:
            - name: results
              mountPath: /results
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: fuzz
