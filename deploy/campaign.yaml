# A simulation campaign on twenty machines: replace REGISTRY, and give a volume that all of them can write.
#
# The image has a fully optimised simulator:
#
#   FROM docker.io/library/rust:1.100
#   COPY . /etched
#   WORKDIR /etched
#   RUN cargo install --locked --path sim --profile sim-dist --features quiet
#
# Each pod runs its part of the seeds and writes it into the volume. A pod that starts again goes on where it stopped.
# summary.md in the volume sums all of them up.
apiVersion: batch/v1
kind: Job
metadata:
  name: campaign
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
          command: [sh, -c]
          args: ["etched-sim campaign /results --part $JOB_COMPLETION_INDEX/20 --for 8h --jobs $(nproc)"]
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
            claimName: campaign
