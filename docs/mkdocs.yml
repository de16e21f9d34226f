# The documentation site. From the root of the repository:
#
#     sudo apt-get install -y mkdocs mkdocs-material doxygen
#     mkdocs build -f docs/mkdocs.yml
#     python3 -m http.server -d build/site
#
# The build fails on a broken link or anchor, a page that is missing from `nav`, or an undocumented public entity.
site_name: kvilt
site_description: A header-only C++23 key-value store, composed from policies at compile time
copyright: Distributed under the Boost Software License 1.0
site_dir: ../build/site
docs_dir: site # MkDocs rejects "." here, so site/pages.py substitutes it
use_directory_urls: false
strict: true

hooks: [site/pages.py, site/api.py, site/search.py, site/links.py]

theme:
  name: material
  font: false # system fonts: the site makes no requests to other hosts
  logo: site/logo.svg
  favicon: site/logo.svg
  features: [navigation.tabs, navigation.indexes, navigation.top]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to light mode}
extra_css: [site/site.css]

plugins:
  - search:
      separator: '[\s\-,:;!?=\[\]()<>{}"/&*]+|\.(?!\d)'

markdown_extensions:
  - admonition
  - attr_list
  - md_in_html
  - tables
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.highlight
  - pymdownx.superfences

extra:
  generator: false
  # A search for one of these words ranks the page first. Use only words that are specific to the page.
  search_keywords:
    guides/install.md: [install, CMake]
    guides/ttl.md: [TTL, expire, expiry, expiration]
    guides/durability.md: [durable, durability, fsync]
    guides/transactions.md: [transactions]
    guides/codecs.md: [codec, serialization]
    guides/schema_migrations.md: [schema, migration, field, struct]
    guides/backup.md: [backup, restore, checkpoint]
    guides/change_feed.md: [CDC, subscribe]
    guides/monitoring.md: [monitoring, metrics]
    policies/log.md: [WAL]

# A name that ends in a slash stands for all pages of that folder.
#
# Search indexes a page under its title here and under its first heading, and it does no stemming. A page can list
# more words as `tags` in its front matter. A tag outranks every title, so use only words that are specific to the page.
nav:
  - Home:
      - index.md
      - Install: guides/install.md
      - Comparison: comparison.md
      - Known limits: limits.md
      - Benchmarks: benchmarks.md
      - Raw benchmark results: results/README.md
      - Changelog: CHANGELOG.md
      - Contributing: CONTRIBUTING.md
      - Security: SECURITY.md
  - Tutorial:
      - tutorial/first_store.md
      - tutorial/ring.md
  - Guides:
      - Keys and values: guides/key_value.md
      - Maps and queues: guides/maps.md
      - Tables and indexes: guides/tables.md
      - An issue tracker: guides/issue_tracker.md
      - Transactions: guides/transactions.md
      - Codecs and custom types: guides/codecs.md
      - Time to live (TTL): guides/ttl.md
      - Durable writes: guides/durability.md
      - Schema migration (change a struct): guides/schema_migrations.md
      - Bulk loading: guides/bulk_load.md
      - Change feed (CDC): guides/change_feed.md
      - Several processes: guides/processes.md
      - Plugins, fibers and sandboxes: guides/embedding.md
      - Windows, macOS and Arm: guides/platforms.md
      - A build cache: guides/build_cache.md
      - The Database class: guides/database.md
      - Choosing policies: guides/choosing_policies.md
      - Examples: guides/examples.md
      - Operations:
          - Back up and restore: guides/backup.md
          - Monitoring: guides/monitoring.md
          - Disk space: guides/disk_space.md
          - Performance tuning: guides/tuning.md
          - Moving data: guides/moving_data.md
          - Corruption and salvage: guides/salvage.md
          - Upgrading from older releases: guides/older_releases.md
      - Replication:
          - Transactions on replicated disks: guides/mirrored.md
          - Operating a ring: guides/replication.md
          - Recovering a ring: guides/ring_recovery.md
          - Slow and hung disks: guides/slow_disks.md
          - Conflict resolution: guides/conflict_resolution.md
      - Remote stores:
          - PostgreSQL: guides/postgres.md
          - etcd and Redis: guides/etcd_and_redis.md
          - Add another server: guides/drivers.md
      - Coming from another store:
          - RocksDB and LevelDB: guides/from_rocksdb.md
          - Run LevelDB programs unchanged: guides/leveldb.md
          - LMDB: guides/from_lmdb.md
          - SQLite: guides/from_sqlite.md
  - Reference:
      - Maps and tables: reference/collections.md
      - Composition and custom policies: reference/composition.md
      - Presets: reference/presets.md
      - API stability: reference/stability.md
      - Errors: reference/errors.md
      - Thread safety: reference/threads.md
      - Consistency: reference/consistency.md
      - Command-line tool: reference/tool.md
      - Glossary: reference/glossary.md
      - Policies:
          - Memtable: policies/memtable.md
          - Log (WAL): policies/log.md
          - Table (SSTables): policies/table.md
          - Partition: policies/partition.md
          - Replication: policies/replication.md
          - Conflict: policies/conflict.md
      - File formats: formats/
  - Design:
      - Architecture: design/architecture.md
      - Write path: design/write_path.md
      - Flushes and compactions: design/maintenance.md
      - Read path: design/read_path.md
      - Quorum write: design/quorum_write.md
      - Commits on a ring: design/ring_commits.md
      - The control plane of a ring: design/ring_control_plane.md
      - Backends: design/backend.md
      - Testing: design/testing.md
      - Stress test: design/stress.md
      - Soak test: design/soak.md
      - Trials from outside: design/trials.md
      - Tests of the README: design/readme_claims.md
      - Scaling: design/scaling.md
      - Compile time: design/compile_time.md
      - Decision records: decisions/
  - API: api/index.html
