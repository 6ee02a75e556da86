# A short list of linters, all obeyed. `//nolint` needs a linter and a reason.
version: "2"

linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - contextcheck
    - depguard
    - durationcheck
    - errcheck
    - errchkjson
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - gochecknoinits
    - godoclint
    - govet
    - ineffassign
    - misspell
    - modernize
    - nilerr
    - nolintlint
    - predeclared
    - revive
    - sloglint
    - staticcheck
    - thelper
    - unconvert
    - unparam
    - unused
    - usetesting
    - wastedassign
  settings:
    # Who may import what, file by file. internal/testutil/repotest checks the same picture
    # on whole dependency trees.
    depguard:
      rules:
        pure:
          files: ["**/fsm/**", "**/txn/**", "!$test"]
          deny:
            - {pkg: github.com/hashicorp, desc: the state machine does not know who orders it; adapt in cluster/consensus}
            - {pkg: google.golang.org/grpc, desc: transport belongs to cluster and client}
            - {pkg: math/rand, desc: replicas must agree}
            - {pkg: crypto/rand, desc: replicas must agree}
        txn-leaf:
          files: ["**/txn/*.go", "!$test"]
          deny:
            - {pkg: os, desc: txn is pure}
            - {pkg: net, desc: txn is pure}
            - {pkg: sync, desc: txn is pure}
        raft-in-consensus:
          files: ["!**/cluster/consensus/**"]
          deny:
            - {pkg: github.com/hashicorp/raft, desc: cluster/consensus is the only code that knows raft}
            - {pkg: go.etcd.io/bbolt, desc: cluster/consensus is the only code that knows raft's stores}
        memberlist-in-gossip:
          files: ["!**/gossip/**"]
          deny:
            - {pkg: github.com/hashicorp/memberlist, desc: gossip is the only code that knows memberlist}
        pebble-in-engine:
          files: ["!**/internal/storage/engine/**", "!**/internal/storage/disk/**", "!**/internal/storage/exclusive/**", "!**/internal/testutil/simdisk/**", "!$test"]
          deny:
            - {pkg: github.com/cockroachdb/pebble, desc: internal/storage/engine is the only code that knows pebble}
        cli-in-cmd:
          files: ["!**/cmd/**"]
          deny:
            - {pkg: github.com/urfave/cli, desc: flags belong to cmd}
        client-is-light:
          files: ["**/client/**", "!$test"]
          deny:
            - {pkg: github.com/hawserdb/hawser/cluster, desc: the client speaks the API only}
            - {pkg: github.com/hawserdb/hawser/fsm, desc: the client speaks the API only}
            - {pkg: github.com/hawserdb/hawser/gossip, desc: the client speaks the API only}
            - {pkg: github.com/hawserdb/hawser/internal/storage/engine, desc: the client speaks the API only}
            - {pkg: github.com/hashicorp, desc: keep the client's dependency graph small}
            - {pkg: github.com/cockroachdb, desc: keep the client's dependency graph small}
        cluster-is-no-client:
          files: ["**/cluster/**", "!$test"]
          deny:
            - {pkg: github.com/hawserdb/hawser/client, desc: cluster and client share api and internal/rpc/wire only}
        gossip-leaf:
          files: ["**/gossip/**"]
          deny:
            - {pkg: github.com/hawserdb/hawser/cluster, desc: gossip is a leaf}
            - {pkg: github.com/hawserdb/hawser/fsm, desc: gossip is a leaf}
        jepsen-is-outside:
          files: ["**/jepsen/**", "!**/jepsen/sim/**"]
          deny:
            - {pkg: github.com/hawserdb/hawser/cluster, desc: drive the real binary}
            - {pkg: github.com/hawserdb/hawser/fsm, desc: drive the real binary}
            - {pkg: github.com/hawserdb/hawser/internal/storage/engine, desc: drive the real binary}
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Sleep|After|Tick|NewTimer|NewTicker)$
          msg: replicas must agree; use the time stamped on the command by the leader
        - pattern: ^(fmt\.Print.*|print|println)$
          msg: print in cmd only
        - pattern: ^(os\.(Exit|Getenv|LookupEnv|Environ)|log\.(Fatal|Panic).*)$
          msg: exit and read the environment in cmd only
        - pattern: ^(os\.(Open.*|Create.*|ReadFile|WriteFile|ReadDir|DirFS|CopyFS|Mkdir.*|Remove.*|Rename|Stat|Lstat|SameFile|Link|Symlink|Readlink|Truncate|Chmod|Chown|Lchown|Chtimes)|filepath\.(Walk.*|Glob)|atomicfile\.(WriteFile|SyncDir)|vfs\.Default)$
          msg: a node has one file system; use its disk.FS, or disk.OS for a file that the operator gives
    exhaustive:
      default-signifies-exhaustive: false
    errorlint:
      errorf: true
      errorf-multi: true
    sloglint:
      no-global: all
      static-msg: true
      msg-style: lowercased
      kv-only: true
      no-mixed-args: true
    godoclint:
      default: basic
      enable: [require-pkg-doc, require-doc]
    thelper:
      tb:
        name: false
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: context-as-argument
        - name: error-strings
        - name: receiver-naming
        - name: unused-parameter
          disabled: true
    govet:
      enable: [nilness, unusedwrite, copylocks]
  exclusions:
    generated: strict
    rules:
      - path: _test\.go
        linters: [errcheck, forbidigo, unparam, godoclint, containedctx]
      # Wall time is forbidden only where replicas must agree; elsewhere tests
      # use testing/synctest.
      - path-except: ^(fsm|txn)/
        linters: [forbidigo]
        text: replicas
      # What runs in a node reaches the data directory through disk.FS alone.
      - path-except: ^(cluster|fsm|gossip|internal/storage/(engine|encryption))/
        linters: [forbidigo]
        text: one file system
      - path: ^cluster/backup/
        linters: [forbidigo]
        text: one file system
      # A function literal that is handed on with t is the body of a test.
      - path: _test\.go
        linters: [thelper]
        source: \(t, .*func\(t \*testing\.T
      # The end of a lease outlives the call that causes it.
      - linters: [contextcheck]
        text: background->background
      # Programs print, exit and read the environment.
      - path: ^(cmd|examples|jepsen|deploy/packaging|tests/(fleet|interruptions|network|trials/volume)|tools|sdk/eino/example)/
        linters: [forbidigo]
        text: in cmd only
      # These are read in the manual, where a remark for the linter says nothing.
      - path: ^examples/short/
        linters: [contextcheck]
      - path: ^(?:api)/
        linters: [revive, godoclint]

formatters:
  enable: [gofumpt, gci]
  settings:
    gofumpt:
      module-path: github.com/hawserdb/hawser
    gci:
      # Not localmodule: an example that is a module of its own looks the same.
      sections: [standard, default, "prefix(github.com/hawserdb/hawser)"]
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
