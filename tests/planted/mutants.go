package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// Gremlins is a mutation tester. By itself it would run thousands of mutants, since it cannot draw a sample, and it
// drops no conditions. So it only lists its mutants here, and they are planted like the other bugs.
const gremlins = "github.com/go-gremlins/gremlins/cmd/gremlins@v0.6.0"

// replacements says what each of Gremlins' kinds of mutation does to a token. See "Mutations" at https://gremlins.dev.
var replacements = map[string]map[string]string{
	"ARITHMETIC_BASE":       {"+": "-", "-": "+", "*": "/", "/": "*", "%": "*"},
	"CONDITIONALS_BOUNDARY": {"<": "<=", "<=": "<", ">": ">=", ">=": ">"},
	"CONDITIONALS_NEGATION": {"==": "!=", "!=": "==", "<": ">=", "<=": ">", ">": "<=", ">=": "<"},
	"INCREMENT_DECREMENT":   {"++": "--", "--": "++"},
	"INVERT_BITWISE":        {"&": "|", "|": "&", "^": "&", "&^": "&", "<<": ">>", ">>": "<<"},
	"INVERT_LOGICAL":        {"&&": "||", "||": "&&"},
	"INVERT_LOOPCTRL":       {"break": "continue", "continue": "break"},
}

// mutation is an entry of Gremlins' list.
type mutation struct {
	Type         string
	Line, Column int
}

// mutant is a mechanical bug: at one position, the text old becomes new.
type mutant struct {
	at       token.Position
	old, new string
}

// measure plants n random mutants that compile in the package in dir, or all if it has fewer. It prints those that the
// package's own short tests miss, and the share that they catch. A test that hangs for a minute has caught its bug.
func measure(dir string, n int, seed uint64) error {
	mutants, err := listMutants(dir)
	if err != nil {
		return err
	}

	tried, caught := 0, 0
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(mutants)) {
		if tried == n {
			break
		}
		m := mutants[i]
		source, err := os.ReadFile(m.at.Filename)
		if err != nil {
			return err
		}
		source = slices.Replace(source, m.at.Offset, m.at.Offset+len(m.old), []byte(m.new)...)

		out, err := testWithSource(m.at.Filename, source, "-short", "-timeout", "1m", dir)
		switch {
		case err == nil:
			fmt.Printf("NOT CAUGHT  %s: %q becomes %q\n", m.at, m.old, m.new)
		case bytes.Contains(out, []byte("[build failed]")), bytes.Contains(out, []byte("[setup failed]")):
			continue
		case bytes.Contains(out, []byte("FAIL")):
			caught++
		default:
			return fmt.Errorf("go test %s: %w\n%s", dir, err, out)
		}
		tried++
	}
	fmt.Printf("%s: %d of %d bugs caught, drawn from %d with seed %d\n", dir, caught, tried, len(mutants), seed)
	return nil
}

// listMutants returns all mutants of the package in dir, in the order of the source. Gremlins runs the package's tests
// first, so it is an error if they fail without a bug.
func listMutants(dir string) (mutants []mutant, err error) {
	temp, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temp)

	list := filepath.Join(temp, "list.json")
	cmd := exec.Command("go", "run", gremlins, "unleash", "--dry-run", "--output", list,
		"--invert-bitwise", "--invert-logical", "--invert-loopctrl", dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("listing the mutants of %s: %w\n%s", dir, err, out)
	}
	text, err := os.ReadFile(list)
	if err != nil {
		return nil, err
	}
	var report struct {
		Files []struct {
			Name      string `json:"file_name"`
			Mutations []mutation
		}
	}
	if err := json.Unmarshal(text, &report); err != nil {
		return nil, err
	}

	for _, f := range report.Files {
		found, err := mutateFile(filepath.Join(dir, f.Name), f.Mutations)
		if err != nil {
			return nil, err
		}
		mutants = append(mutants, found...)
	}
	slices.SortFunc(mutants, func(a, b mutant) int {
		return cmp.Or(cmp.Compare(a.at.Filename, b.at.Filename), a.at.Offset-b.at.Offset, cmp.Compare(a.new, b.new))
	})
	return mutants, nil
}

// mutateFile returns a mutant for each of the mutations, and one that drops each operand of && and ||.
func mutateFile(name string, mutations []mutation) (mutants []mutant, err error) {
	source, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, 0)
	if err != nil {
		return nil, err
	}

	replace := func(pos token.Pos, old token.Token) {
		at := positions.Position(pos)
		for _, m := range mutations {
			if other := replacements[m.Type][old.String()]; other != "" && m.Line == at.Line && m.Column == at.Column {
				mutants = append(mutants, mutant{at, old.String(), other})
			}
		}
	}
	drop := func(operand ast.Expr, op token.Token) {
		// The operand stays in the text, so that its variables are still used.
		prefix := map[token.Token]string{token.LAND: "(true || ", token.LOR: "(false && "}[op]
		if chain, ok := operand.(*ast.BinaryExpr); prefix == "" || ok && chain.Op == op {
			return
		}
		at := positions.Position(operand.Pos())
		old := string(source[at.Offset:positions.Position(operand.End()).Offset])
		mutants = append(mutants, mutant{at, old, prefix + old + ")"})
	}

	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.BinaryExpr:
			replace(n.OpPos, n.Op)
			drop(n.X, n.Op)
			drop(n.Y, n.Op)
		case *ast.UnaryExpr:
			replace(n.OpPos, n.Op)
		case *ast.IncDecStmt:
			replace(n.TokPos, n.Tok)
		case *ast.BranchStmt:
			replace(n.TokPos, n.Tok)
		}
	}
	return mutants, nil
}
