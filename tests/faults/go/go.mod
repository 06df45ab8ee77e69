module github.com/quorate/quorate/tests/faults/go

go 1.27.0

require github.com/quorate/quorate/bindings/go v0.0.0

replace github.com/quorate/quorate/bindings/go => ../../../bindings/go
