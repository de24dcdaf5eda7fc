package ft_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// starts are the methods of libvirt and QEMU that give a guest a process, let that run, or put a secondary on the guest's network.
var starts = strings.Fields("Start StartPaused StartWaiting Cont ConnectInterfaces")

// besideTheGate lists each function that uses one of these itself, and why that is no start of a protected guest.
var besideTheGate = map[string]string{
	"host.Start":                     "the gate calls it",
	"host.StartPaused":               "the gate calls it",
	"host/protect.Start":             "the gate calls it",
	"host/protect.ConnectInterfaces": "the gate calls it",

	"host/protect.StartSecondary":     "the process waits for a migration, and never boots",
	"host/protect/mirror/verify.boot": "a test guest has overlays, and no network",
	"host/selftest.create":            "the guest is new, and not protected yet",

	"host/protect.Cont":                   "it repeats the command of its caller",
	"host/protect.Continue":               "it ends a pause of a primary, under its lease",
	"host/protect/colo.SwapDisks":         "it ends its own pause of a primary",
	"host/protect/colo.unmapRootComplex":  "it ends its own pause of a primary",
	"host/protect/mirror.switchToReplica": "a primary continues after an error of its disk",
	"host/protect/mirror.resumeHere":      "a primary continues where it was, after a switchover that has failed",
}

// startsIn returns the uses of starts in a declaration, except for those that are handed to the gate.
func startsIn(decl ast.Node) (found []string) {
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			return !callsGate(n) && !startsNoGuest(n)
		case *ast.SelectorExpr:
			use := types.ExprString(n)
			if slices.Contains(starts, n.Sel.Name) && use != "clock.Start" && !strings.HasSuffix(use, "Record.Start") {
				found = append(found, use)
			}
		}
		return true
	})
	return found
}

func callsGate(call *ast.CallExpr) bool {
	method, is := call.Fun.(*ast.SelectorExpr)
	return is && strings.HasSuffix(strings.ToLower(types.ExprString(method.X)), ".gate")
}

// startsNoGuest recognises the Start of a server or a job. That of libvirt takes a context and a UUID.
func startsNoGuest(call *ast.CallExpr) bool {
	return strings.HasSuffix(types.ExprString(call.Fun), ".Start") && len(call.Args) != 2
}

func TestEveryStartPassesTheGate(t *testing.T) {
	needed := map[string]bool{}
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		pkg := strings.TrimPrefix(filepath.Dir(path), "../")
		if pkg == "host/gate" || !among("host/... migrations/... livemigrate agent", pkg) {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range f.Decls {
			name := pkg
			if function, is := decl.(*ast.FuncDecl); is {
				name += "." + function.Name.Name
			}
			for _, use := range startsIn(decl) {
				needed[name] = true
				if besideTheGate[name] == "" {
					t.Errorf("%s uses %s without the gate", name, use)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range besideTheGate {
		if !needed[name] {
			t.Errorf("%s needs its exception no more", name)
		}
	}
}

func TestStartsBesideTheGateAreFound(t *testing.T) {
	for code, want := range map[string]int{
		"hv.Start(ctx, uuid)":                                     1,
		"h.begin(ctx, g, h.o.Libvirt.Start)":                      1,
		"clock.Start(ctx, func() { hv.StartWaiting(ctx, uuid) })": 1,
		"protect.On(m).Cont(ctx)":                                 1,
		"h.Gate.Run(ctx, g, permit, q.Cont)":                      0,
	} {
		expr, err := parser.ParseExpr(code)
		if err != nil {
			t.Fatal(err)
		}
		if got := startsIn(expr); len(got) != want {
			t.Errorf("%s: got %v, want %d", code, got, want)
		}
	}
}
