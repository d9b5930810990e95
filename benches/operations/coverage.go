// Compares the requests that were measured with the definitions in proto/.
package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// The paths of methods, the full names of fields, and the choices of enumerations.
var covered sync.Map

type choice struct {
	field protoreflect.FullName
	value protoreflect.EnumNumber
}

var methods = sync.OnceValue(func() map[string]protoreflect.MethodDescriptor {
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{ImportPaths: []string{*protoFolder}}}
	var names []string
	check(fs.WalkDir(os.DirFS(*protoFolder), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	found := map[string]protoreflect.MethodDescriptor{}
	for _, file := range must[linker.Files](compiler.Compile(context.Background(), names...)) {
		for at := range file.Services().Len() {
			service := file.Services().Get(at)
			for at := range service.Methods().Len() {
				found[fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(at).Name())] = service.Methods().Get(at)
			}
		}
	}
	return found
})

// invoke calls a method for which etcd has no Go types.
func (c *client) invoke(method, json string) {
	request, response := dynamicpb.NewMessage(methods()[method].Input()), dynamicpb.NewMessage(methods()[method].Output())
	check(protojson.Unmarshal([]byte(json), request))
	check(c.Invoke(c.ctx, method, request, response))
	expect("whether the response has a header", response.Has(response.Descriptor().Fields().ByName("header")), true)
}

func cover(part any) {
	if _, isKnown := covered.Load(part); !isKnown {
		covered.Store(part, true)
	}
}

func coverFields(message protoreflect.Message) {
	for field, value := range message.Range {
		cover(field.FullName())
		values := []protoreflect.Value{value}
		if field.IsList() {
			values = nil
			for at := range value.List().Len() {
				values = append(values, value.List().Get(at))
			}
		}
		for _, it := range values {
			if field.Message() != nil {
				coverFields(it.Message())
			} else if field.Enum() != nil {
				cover(choice{field.FullName(), it.Enum()})
			}
		}
	}
}

// uncovered returns the methods, fields of requests and choices other than the default that no row has used.
func uncovered() (missing []string) {
	seen := map[protoreflect.FullName]bool{}
	require := func(part any, name any) {
		if _, isCovered := covered.Load(part); !isCovered {
			missing = append(missing, fmt.Sprint(name))
		}
	}
	var visit func(message protoreflect.MessageDescriptor)
	visit = func(message protoreflect.MessageDescriptor) {
		if message == nil || seen[message.FullName()] {
			return
		}
		seen[message.FullName()] = true
		for at := range message.Fields().Len() {
			field := message.Fields().Get(at)
			require(field.FullName(), field.FullName())
			visit(field.Message())
			for at := 1; field.Enum() != nil && at < field.Enum().Values().Len(); at++ {
				value := field.Enum().Values().Get(at)
				require(choice{field.FullName(), value.Number()}, value.FullName())
			}
		}
	}
	for path, method := range methods() {
		require(path, path)
		visit(method.Input())
	}
	slices.Sort(missing)
	return missing
}
