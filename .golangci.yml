version: "2"
run:
  build-tags: [lab, lvm]
linters:
  default: standard
  enable:
    - bodyclose
    - copyloopvar
    - errorlint
    - exhaustive
    - forbidigo
    - gochecknoinits
    - gocritic
    - misspell
    - nilerr
    - nolintlint
    - revive
    - unconvert
    - usestdlibvars
    - wastedassign
  exclusions:
    rules:
      - path: _test\.go
        linters: [errcheck]
      - path-except: internal/agent/.*_test\.go
        linters: [forbidigo]
        text: time\.Sleep
      - path: internal/agent/(waits|automation/waits|health)_test\.go # the helpers, and the test of a timer
        linters: [forbidigo]
        text: time\.Sleep
      # The style rules apply only to the code of the product.
      - path: _test\.go$|\.gen\.go$|^internal/sim/|^test/
        text: 'retired name:|ruleguard:'
  settings:
    forbidigo:
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for the fact with a helper of waits_test.go
        # forbidigo sees a whole selector, such as log.Str("half", h).Msg. The end of each pattern keeps it from matching arguments.
        - pattern: '(\bhalf|Half|\bhalves|Halves)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write instance, primary, secondary or replica'
        - pattern: '(\btwins?|Twins?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write recovery instance, or alias node'
        - pattern: '(\berrands?|Errands?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write request'
        - pattern: '(\bheirs?|Heirs?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write possible primary'
        - pattern: '(\bwish(es)?|Wish(es)?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write request, spec or desired state'
        - pattern: '(Prospects?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write eligibility'
        - pattern: '(Fates?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write failure impact or outcome'
        - pattern: '(\btells|hasTold)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write isReporting or hasReported'
        - pattern: '(\brosters?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write summary'
        - pattern: '(\b(desk|door|seat|bell)s?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write actions, auth, slot or wakeup'
        - pattern: '(Operated|Powered)(\.\w+)?$'
          msg: 'retired name: write OperationResponse or PowerResponse'
        - pattern: '(\b(un)?latch(es|ed)?|Latch(es|ed)?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write required replica, or replica monitor'
        - pattern: '(\bkeepers?|Keepers?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: name the type after its job, such as enforcer or tracker'
        - pattern: '(\bcustody|Custody)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write ownership'
        - pattern: '(\bbeats?|Beats?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write heartbeat'
        - pattern: '(\bleftovers?|Leftovers?)([A-Z0-9_]\w*)?(\.\w+)?$'
          msg: 'retired name: write stale copy'
        - pattern: '^is(\.\w+)?$'
          msg: 'retired name: write what the value is, such as response, current or found'
    gocritic:
      disable-all: true
      enabled-checks: [ruleguard]
      settings:
        ruleguard:
          failOn: all
          rules: ${base-path}/packaging/lint/rules.go
    exhaustive:
      default-signifies-exhaustive: true
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1001, -QF1002]
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: context-as-argument
        - name: error-strings
        - name: indent-error-flow
        - name: superfluous-else
        - name: unreachable-code
formatters:
  enable:
    - gofmt
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
