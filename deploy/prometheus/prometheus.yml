# Scrapes one Cloakroom cluster. docs/operate/production.md says how to make the token and the CA file.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - cloakroom-alerts.yml

# Name your Alertmanager here, or the alerts reach nobody.
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: [alertmanager.example.org:9093]

scrape_configs:
  # Each cluster has its own token and CA, and so its own job. The rules and the
  # dashboard need a job name that begins with "cloakroom".
  - job_name: cloakroom
    scheme: https
    authorization:
      credentials_file: /etc/prometheus/cloakroom.token
    tls_config:
      ca_file: /etc/prometheus/cloakroom-ca.pem
    static_configs:
      # The operator ports. A node's certificate names the host of its cluster.advertise.
      - targets:
          - n1.example.org:8201
          - n2.example.org:8201
          - n3.example.org:8201
        labels:
          cluster: production

  # Enable this job if you have gateways. Its name must begin with "gateway-cloakroom".
  # - job_name: gateway-cloakroom
  #   static_configs:
  #     - targets: [id.example.org:8301]
  #       labels:
  #         cluster: production
