// Package schematest validates the JSON that ftctl prints against the published JSON Schema, docs/formats.schema.json.
package schematest

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	schemaURL     = "urn:ftagent:formats"
	commandPrefix = "ftctl-"
)

// Schema is the published schema, made stricter: it also rejects the keys that it does not describe. It is safe for concurrent use.
type Schema struct {
	mu       sync.Mutex
	compiler *jsonschema.Compiler
	// Commands names the existing commands that have a schema, with hyphens between their words.
	Commands []string
}

// Load reads the schema. root is the directory of the repository.
func Load(t testing.TB, root string) *Schema {
	t.Helper()
	content, err := os.ReadFile(root + "/docs/formats.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	s := &Schema{compiler: jsonschema.NewCompiler()}
	for name, definition := range document.(map[string]any)["$defs"].(map[string]any) {
		isRemoved := definition.(map[string]any)["deprecated"] == true
		if command, isCommand := strings.CutPrefix(name, commandPrefix); isCommand && !isRemoved {
			s.Commands = append(s.Commands, command)
		}
	}
	if len(s.Commands) == 0 {
		t.Fatal("docs/formats.schema.json describes no commands: run make docs")
	}
	forbidUnknownKeys(document)
	s.compiler.AssertFormat()
	if err := s.compiler.AddResource(schemaURL, document); err != nil {
		t.Fatal(err)
	}
	return s
}

// forbidUnknownKeys makes each object in a schema reject further keys. Otherwise a type without required keys would accept any
// result.
func forbidUnknownKeys(schema any) {
	switch schema := schema.(type) {
	case []any:
		for _, item := range schema {
			forbidUnknownKeys(item)
		}
	case map[string]any:
		for _, value := range schema {
			forbidUnknownKeys(value)
		}
		if schema["type"] == "object" && schema["additionalProperties"] == nil {
			schema["additionalProperties"] = false
		}
	}
}

// CheckResult returns an error unless result is valid output of a command, such as "rule set".
func (s *Schema) CheckResult(command string, result []byte) error {
	if err := s.Check(commandPrefix+strings.ReplaceAll(command, " ", "-"), result); err != nil {
		return fmt.Errorf("ftctl %s: correct commandOutputs in packaging/gen if necessary, and run make docs: %w", command, err)
	}
	return nil
}

// Check returns an error unless value is valid JSON of the type with a published name, such as Fault.
func (s *Schema) Check(name string, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	schema, err := s.compiler.Compile(schemaURL + "#/$defs/" + name)
	if err != nil {
		return err
	}
	decoded, err := jsonschema.UnmarshalJSON(bytes.NewReader(value))
	if err != nil {
		return err
	}
	return schema.Validate(decoded)
}
