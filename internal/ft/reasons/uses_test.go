package reasons

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// These tests read the source code, because the compiler does not check the arguments of a reason.

func TestEachKindIsUsedWithItsArguments(t *testing.T) {
	kinds, used := kindsByName(t), map[string]bool{}
	inspect(t, "../../..", "reasons.", func(at token.Position, n ast.Node) bool {
		call, isCall := n.(*ast.CallExpr)
		if !isCall {
			return true
		}
		name := kindOf(call)
		kind := kinds[name]
		if kind == nil {
			return true
		}
		if !strings.HasSuffix(at.Filename, "_test.go") {
			used[name] = true
		}
		if want := kind.Parameters(); len(call.Args) != len(want) || call.Ellipsis.IsValid() {
			t.Errorf("%s: %s gets %d arguments, want %q", at, name, len(call.Args), want)
		}
		return true
	})
	for name := range kinds {
		if !used[name] {
			t.Errorf("nothing calls reasons.%s.With", name)
		}
	}
}

// kindOf returns X if the call is reasons.X.With(…), and otherwise an empty string.
func kindOf(call *ast.CallExpr) string {
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	if !isMethod || method.Sel.Name != "With" {
		return ""
	}
	kind, isQualified := method.X.(*ast.SelectorExpr)
	if !isQualified {
		return ""
	}
	if pkg, isName := kind.X.(*ast.Ident); !isName || pkg.Name != "reasons" {
		return ""
	}
	return kind.Sel.Name
}

// kindsByName returns the kinds by the names of their variables.
func kindsByName(t *testing.T) map[string]*ft.ReasonKind {
	t.Helper()
	byCode, byName := map[string]*ft.ReasonKind{}, map[string]*ft.ReasonKind{}
	for _, kind := range All() {
		byCode[strconv.Quote(kind.Code)] = kind
	}
	inspect(t, ".", "", func(_ token.Position, n ast.Node) bool {
		spec, isSpec := n.(*ast.ValueSpec)
		if !isSpec || len(spec.Values) != 1 || !spec.Names[0].IsExported() {
			return true
		}
		byName[spec.Names[0].Name] = byCode[spec.Values[0].(*ast.CallExpr).Args[0].(*ast.BasicLit).Value]
		return false
	})
	if len(byName) != len(All()) {
		t.Fatalf("%d kinds have a variable, want %d", len(byName), len(All()))
	}
	return byName
}

// sentence matches four words. A verb of package fmt is no word.
var sentence = regexp.MustCompile(`((^|[ (])[A-Za-z'-]+\b.*){4}`)

// notDecisions matches the files below internal/leader that may have sentences.
var notDecisions = regexp.MustCompile(`_test\.go$|leader/control/`)

// The pure packages of the leader take all their sentences from the catalogue. A panic is not for users.
func TestDecisionsHaveNoSentences(t *testing.T) {
	literals := 0
	inspect(t, "../../leader", "", func(at token.Position, n ast.Node) bool {
		if notDecisions.MatchString(at.Filename) {
			return false
		}
		switch n := n.(type) {
		case *ast.CallExpr:
			function, isName := n.Fun.(*ast.Ident)
			return !isName || function.Name != "panic"
		case *ast.BasicLit:
			literals++
			if text, err := strconv.Unquote(n.Value); err == nil && sentence.MatchString(text) {
				t.Errorf("%s: add this sentence to the catalogue: %s", at, n.Value)
			}
		}
		return true
	})
	if literals < 1000 {
		t.Errorf("only %d literals were found", literals)
	}
}

// inspect is ast.Inspect for the Go files below dir that contain a text.
func inspect(t *testing.T, dir, text string, visit func(token.Position, ast.Node) bool) {
	t.Helper()
	files := token.NewFileSet()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(source, []byte(text)) {
			return err
		}
		code, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(code, func(n ast.Node) bool { return n != nil && visit(files.Position(n.Pos()), n) })
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
