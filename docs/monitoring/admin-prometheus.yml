# Scrapes one `logbus admin`, which reports all of its clusters.
# If the daemon holds credentials or has access settings, start it with --public-metrics, or add basic_auth to the job.
global: {scrape_interval: 15s}
rule_files: [admin-alerts.yml]
scrape_configs:
  - job_name: logbus-admin
    static_configs:
      - targets: ["localhost:8082"]
