package fault

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

// TestEveryCodeIsExplained: whoever meets one looks it up in the table of
// docs/operations.md.
func TestEveryCodeIsExplained(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(page), "\n## Codes\n")
	if !found {
		t.Fatal("docs/operations.md has no part called Codes")
	}
	table, _, _ = strings.Cut(table, "\n## ")
	explained := map[string]bool{}
	for line := range strings.Lines(table) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			for i, word := range strings.Split(cells[1], "`") {
				explained[word] = i%2 == 1
			}
		}
	}
	codes := constants(t)
	if len(codes) < 29 { // the source was not understood
		t.Fatalf("found only %v", codes)
	}
	for _, e := range []*Error{command.ErrNoLeader, command.ErrUnknownOutcome, command.ErrBusy, command.ErrNoSpace} {
		codes = append(codes, e.Code)
	}
	for _, code := range codes {
		if !explained[code] {
			t.Errorf("%s is not in the table", code)
		}
	}
}

// constants gives the values of this package's constants.
func constants(t *testing.T) []string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), "fault.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var codes []string
	ast.Inspect(f, func(n ast.Node) bool {
		decl, ok := n.(*ast.GenDecl)
		if !ok || decl.Tok != token.CONST {
			return true
		}
		for _, spec := range decl.Specs {
			code, err := strconv.Unquote(spec.(*ast.ValueSpec).Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			codes = append(codes, code)
		}
		return false
	})
	return codes
}
