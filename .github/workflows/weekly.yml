name: Weekly

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    # The package test installs the server in Debian 12, so it must not link to a newer glibc. The tests mount file
    # systems, which needs privileges, and the counts step keeps its data in /dev/shm.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size=2g
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The install test has cargo fetch this repository.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - run: rustup component add clippy rustfmt
      # Installs Node, Python, SeaweedFS and Kubernetes.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        run: |
          curl -fsSL -o /tmp/maven.tar.gz \
            https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz
          echo "$SHA512  /tmp/maven.tar.gz" | sha512sum -c
          tar -xzf /tmp/maven.tar.gz -C /opt
          echo /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
        env:
          SHA512: 7d3df2acfb4fd2a6e0e2bd19509e336484cc7c205e6c26bdba4cf5656a6513ee64d97e8de0350eb484b8e905c9b4b0058b9a14086293fed788599b593a3c16ff
      # The kubelet step needs cgroup v1, which hosted runners lack.
      - run: >-
          ./scripts/test --weekly etcd-3.6 s3 compat libraries install outside kubernetes apiserver console-schema
          package release chart dashboard site file-systems everything arm64 windows macos counts
