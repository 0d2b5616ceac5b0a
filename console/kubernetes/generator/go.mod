module cetera.invalid/kubernetes-schema

go 1.26.0
