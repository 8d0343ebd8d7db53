module fusee.invalid/fusee/fuseeotel

go 1.24

require (
	fusee.invalid/fusee v0.6.0
	go.opentelemetry.io/otel v1.38.0
	go.opentelemetry.io/otel/trace v1.38.0
)

replace fusee.invalid/fusee => ../
