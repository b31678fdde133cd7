# An idle pod from which to run paxlock restore: see docs/backup.md. Set `image` as in kubernetes.yaml.
apiVersion: v1
kind: Pod
metadata:
  name: paxlock-restore
spec:
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    fsGroup: 10001
  containers:
    - name: restore
      image: paxlock
      workingDir: /backups
      command: [sleep, infinity]
      env:
        - { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock/password }
      volumeMounts:
        - { name: backups, mountPath: /backups }
        - { name: password, mountPath: /etc/paxlock, readOnly: true }
        # - { name: survivor, mountPath: /survivor, readOnly: true }
  volumes:
    - name: backups
      persistentVolumeClaim: { claimName: paxlock-backups }
    - name: password
      secret: { secretName: paxlock }
    # - name: survivor
    #   persistentVolumeClaim: { claimName: data-paxlock-3 }
