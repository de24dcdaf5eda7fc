package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"ftagent/internal/cluster/api/published"
)

// openAPIPath is where every agent serves the OpenAPI document, even while there is no leader.
const openAPIPath = "/v1/openapi.json"

const apiDescription = "The published API of ftagent. Every agent accepts every request, and forwards it to the cluster's leader. " +
	"A guest is a virtual machine. Callers authenticate with a client certificate from the cluster's CA, or use the agent's Unix socket. " +
	"Responses may gain keys in newer versions. Paths that this document does not list are internal."

type object = map[string]any

// OpenAPI returns the OpenAPI 3.1 document of the published API. The caller must not modify the result.
var OpenAPI = sync.OnceValue(func() []byte {
	d := document{schemas: object{}}
	paths := map[string]object{}
	for _, e := range Endpoints() {
		if e.doc == nil {
			continue
		}
		method, path, _ := strings.Cut(e.Pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = d.operation(e)
	}
	text, err := json.MarshalIndent(object{
		"openapi":  "3.1.0",
		"info":     object{"title": "ftagent", "version": "1", "description": apiDescription, "license": object{"name": "Apache-2.0", "identifier": "Apache-2.0"}},
		"servers":  []object{{"url": "https://{host}:7947", "variables": object{"host": object{"default": "localhost", "description": "The name of any host of the cluster."}}}},
		"security": []object{{"clientCertificate": []string{}}},
		"paths":    paths,
		"components": object{
			"schemas":         d.schemas,
			"securitySchemes": object{"clientCertificate": object{"type": "mutualTLS", "description": "A certificate from ftctl ca issue, which names the caller's role."}},
		},
	}, "", " ")
	if err != nil {
		panic("api: an OpenAPI document that is not JSON: " + err.Error()) // it consists of maps, lists, strings and numbers
	}
	return append(text, '\n')
})

func serveOpenAPI(*http.Request) (any, error) { return OpenAPI(), nil }

// document collects the schemas to which the operations refer, by name.
type document struct{ schemas object }

// operation returns the operation object of a published endpoint.
func (d document) operation(e Endpoint) object {
	responses := object{
		"200":     d.response("The request has succeeded.", e.doc.response),
		"default": d.response("The request has failed. The status is 400, 403, 404, 409, 500 or 503.", reflect.TypeFor[published.Error]()),
	}
	if e.doc.response == reflect.TypeFor[published.Task]() {
		responses["200"] = d.response("The task has ended, or no task was needed.", e.doc.response)
		responses["202"] = d.response("The task is running.", e.doc.response)
	}
	operation := object{
		"operationId": strings.ToLower(e.Method[:1]) + e.Method[1:],
		"summary":     e.doc.summary,
		"description": strings.TrimSpace(fmt.Sprintf("%s Requires the role %v.", e.doc.description, e.role)),
		"responses":   responses,
	}
	var parameters []object
	for _, f := range reflect.VisibleFields(e.doc.request) {
		for _, in := range []string{"path", "query"} {
			if name := f.Tag.Get(in); name != "" {
				parameters = append(parameters, object{"name": name, "in": in, "required": in == "path", "description": f.Tag.Get("doc"), "schema": d.fieldSchema(f)})
			}
		}
		if f.Name == "Body" && f.Type.NumField() > 0 {
			operation["requestBody"] = object{"required": len(requiredKeys(f.Type)) > 0, "content": d.content(f.Type)}
		}
	}
	if parameters != nil {
		operation["parameters"] = parameters
	}
	return operation
}

func (d document) response(description string, body reflect.Type) object {
	return object{"description": description, "content": d.content(body)}
}

func (d document) content(body reflect.Type) object {
	return object{"application/json": object{"schema": d.schema(body)}}
}

// fieldSchema returns the schema of a field's type, restricted by the field's tags.
func (d document) fieldSchema(f reflect.StructField) object {
	schema := d.schema(f.Type)
	if allowed := strings.Fields(f.Tag.Get("enum")); len(allowed) > 0 {
		schema["enum"] = allowed
	}
	for tag, keyword := range map[string]string{"min": "minimum", "max": "maximum"} {
		if n, has := numberTag(f, tag); has {
			schema[keyword] = n
		}
	}
	return schema
}

// schema returns the JSON Schema of a type. For a struct, it adds the schema to the document, and returns a reference to it.
func (d document) schema(of reflect.Type) object {
	if of == reflect.TypeFor[time.Time]() {
		return object{"type": "string", "format": "date-time"}
	}
	switch of.Kind() {
	case reflect.Pointer:
		return d.schema(of.Elem())
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Int:
		return object{"type": "integer"}
	case reflect.Int64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Float64:
		return object{"type": "number", "format": "double"}
	case reflect.Slice:
		return object{"type": "array", "items": d.schema(of.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": d.schema(of.Elem())}
	case reflect.Struct:
		d.schemas[of.Name()] = d.structSchema(of)
		return object{"$ref": "#/components/schemas/" + of.Name()}
	default:
		panic("api: the OpenAPI document has no schema for " + of.String())
	}
}

func (d document) structSchema(of reflect.Type) object {
	properties := object{}
	for _, key := range jsonKeys(of) {
		property := d.fieldSchema(key.StructField)
		property["description"] = key.Tag.Get("doc")
		properties[key.name] = property
	}
	schema := object{"type": "object", "properties": properties}
	if required := requiredKeys(of); len(required) > 0 {
		schema["required"] = required
	}
	return schema
}

func requiredKeys(of reflect.Type) (names []string) {
	for _, key := range jsonKeys(of) {
		if key.isRequired {
			names = append(names, key.name)
		}
	}
	return names
}
