// Command registry checks the schema registry at the URL in its argument with franz-go's pkg/sr.
// It prints PASS or FAIL for each check, then "N passed, N failed".
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"

	"github.com/twmb/franz-go/pkg/sr"
)

var (
	ctx            = context.Background()
	passed, failed int
)

func main() {
	client := must(sr.NewClient(sr.URLs(os.Args[1])))
	check("Avro with a reference", func() {
		references(client, sr.TypeAvro, "Id", `{"type":"fixed","name":"Id","size":8}`, `["null","Id"]`)
	})
	check("JSON Schema with a reference", func() {
		references(client, sr.TypeJSON, "id.json", `{"type":"integer"}`, `{"items":{"$ref":"id.json"}}`)
	})
	check("Protobuf with a reference", func() {
		references(client, sr.TypeProtobuf, "go/id.proto", `syntax = "proto3"; message Id {}`,
			`syntax = "proto3"; import "go/id.proto"; message Order { Id id = 1; }`)
	})
	check("compatibility and config", func() { compatibility(client) })
	check("IMPORT mode", func() { importing(client) })
	fmt.Printf("%d passed, %d failed\n", passed, failed)
	os.Exit(min(failed, 1))
}

func references(client *sr.Client, kind sr.SchemaType, name, inner, outer string) {
	subject := "go-" + kind.String()
	must(client.CreateSchema(ctx, name, sr.Schema{Type: kind, Schema: inner}))
	schema := sr.Schema{Type: kind, Schema: outer, References: []sr.SchemaReference{{Name: name, Subject: name, Version: 1}}}
	created := must(client.CreateSchema(ctx, subject, schema))
	equal(created.Type, kind)
	equal(created.References, schema.References)
	equal(must(client.SchemaByID(ctx, created.ID)), created.Schema)
	equal(must(client.SchemaByGUID(ctx, created.GUID)).Schema, created.Schema)
	equal(must(client.SchemaTextByVersion(ctx, subject, -1)), created.Schema.Schema)
	equal(must(client.LookupSchema(sr.WithParams(ctx, sr.Normalize), subject, schema)), created)
	equal(must(client.SchemaReferences(ctx, name, 1)), []sr.SubjectSchema{created})
	equal(code(client.DeleteSchema(ctx, name, 1, sr.SoftDelete)), 42206)
	equal(must(client.DeleteSubject(ctx, subject, sr.SoftDelete)), []int{1})
	equal(len(must(client.Schemas(sr.WithParams(ctx, sr.ShowDeleted), subject))), 1)
	equal(must(client.DeleteSubject(ctx, subject, sr.HardDelete)), []int{1})
	_, err := client.SchemaByID(ctx, created.ID)
	equal(code(err), 40403)
}

func compatibility(client *sr.Client) {
	const subject = "go-evolving"
	narrower := sr.Schema{Schema: `"float"`}
	must(client.CreateSchema(ctx, subject, sr.Schema{Schema: `"double"`}))
	verdict := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -2, narrower))
	equal(verdict.Is, false)
	equal(len(verdict.Messages), 1)
	equal(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatForward}, subject)[0].Level, sr.CompatForward)
	equal(must(client.CreateSchema(ctx, subject, narrower)).Version, 2)
	equal(client.ResetCompatibility(ctx, subject)[0].Err, nil)
	equal(client.Compatibility(sr.WithParams(ctx, sr.DefaultToGlobal), subject)[0].Level, sr.CompatBackward)
}

func importing(client *sr.Client) {
	const subject = "go-imported"
	equal(client.SetMode(ctx, sr.ModeImport, subject)[0].Mode, sr.ModeImport)
	must(client.CreateSchemaWithIDAndVersion(ctx, subject, sr.Schema{Schema: `"bytes"`}, 500, 7))
	equal(must(client.SchemaVersionsByID(ctx, 500)), []sr.SubjectVersion{{Subject: subject, Version: 7}})
	equal(client.ResetMode(ctx, subject)[0].Err, nil)
}

func check(name string, run func()) {
	defer func() {
		if failure := recover(); failure != nil {
			failed++
			fmt.Printf("FAIL registry-go: %s -- %v\n", name, failure)
		}
	}()
	run()
	passed++
	fmt.Printf("PASS registry-go: %s\n", name)
}

func code(err error) int {
	var response *sr.ResponseError
	if !errors.As(err, &response) {
		panic(fmt.Sprintf("want an error response, got %v", err))
	}
	return response.ErrorCode
}

func equal(got, want any) {
	if !reflect.DeepEqual(got, want) {
		panic(fmt.Sprintf("want %+v, got %+v", want, got))
	}
}

func must[T any](value T, err error) T {
	equal(err, nil)
	return value
}
