global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: paxlock
    # A node without a password accepts any password, including an empty one.
    basic_auth: { username: default, password_file: /run/secrets/password }
    static_configs:
      - targets: ["node1:8080", "node2:8080", "node3:8080"]
