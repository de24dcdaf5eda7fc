package text

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	// inCommand matches a message that ends where the next word would be an argument of a command.
	inCommand = regexp.MustCompile(`\b(?:(ftctl|virsh) [a-z][a-z-]*(?: set| unset| pair)?|(chmod|chown|chgrp|groupadd) \S+)(?: --?[a-z-]+| \x00)* $`)
	verb      = regexp.MustCompile(`%(?:\[([0-9])\])?[-+# 0-9.*]*[a-zA-Z%]`)
	// guestName matches the expressions for a guest's name in libvirt. Those of pairs, groups and hosts need no quotes.
	guestName = regexp.MustCompile(`(?i)(\.Domain|guest|\b(g|guest|guest\(\))\.Name|called\(.*\))$`)
	// notAFlag matches the quoted operands that cannot begin with a dash.
	notAFlag = regexp.MustCompile(`(?i)uuid\)$`)
)

// Each name and path that a message puts into a command has gone through Shell, or through Command if it is an operand.
func TestCommandsInMessagesAreQuoted(t *testing.T) {
	files, seen := token.NewFileSet(), 0
	check := func(before string, arg ast.Expr) {
		m, is := inCommand.FindStringSubmatch(before), types.ExprString(arg)
		if m == nil {
			return
		}
		if isOperand := m[1] != "" && !strings.Contains(m[0], " -"); isOperand && strings.HasPrefix(is, "text.Shell(") && !notAFlag.MatchString(is) {
			t.Errorf("%v: %s may begin with a dash after %q, want text.Command", files.Position(arg.Pos()), is, m[0])
		}
		if seen++; !strings.HasPrefix(is, "text.Shell(") && (m[1] != "ftctl" || guestName.MatchString(is)) {
			t.Errorf("%v: after %q, want text.Shell(%s)", files.Position(arg.Pos()), m[0], is)
		}
	}
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		product := strings.HasPrefix(path, "../../../internal/") || strings.HasPrefix(path, "../../../cmd/")
		if err != nil || !product || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		f, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			eachInsertion(f, check)
		}
		return err
	})
	if err != nil || seen < 40 {
		t.Errorf("%d arguments of commands were found: %v", seen, err)
	}
}

// eachInsertion finds what formats and concatenations insert into texts, each with the text before it.
func eachInsertion(f *ast.File, do func(before string, arg ast.Expr)) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op == token.ADD && textOf(n.Y) == "\x00" {
				do(textOf(n.X), n.Y)
			}
		case *ast.CallExpr:
			for i, arg := range n.Args {
				eachVerb(textOf(arg), n.Args[i+1:], do)
			}
		}
		return true
	})
}

func eachVerb(format string, args []ast.Expr, do func(before string, arg ast.Expr)) {
	next := 0
	for _, at := range verb.FindAllStringSubmatchIndex(format, -1) {
		if at[2] >= 0 {
			next = int(format[at[2]] - '1')
		}
		if format[at[1]-1] != '%' && next < len(args) {
			do(verb.ReplaceAllString(format[:at[0]], "\x00"), args[next])
			next++
		}
	}
}

// textOf returns the text of an expression, with a zero for each part that is not a literal.
func textOf(e ast.Expr) string {
	if sum, is := e.(*ast.BinaryExpr); is && sum.Op == token.ADD {
		return textOf(sum.X) + textOf(sum.Y)
	}
	if literal, is := e.(*ast.BasicLit); is && literal.Kind == token.STRING {
		s, _ := strconv.Unquote(literal.Value)
		return s
	}
	return "\x00"
}
