module fusee.invalid/fusee/fuseeproto

go 1.24.0

require (
	fusee.invalid/fusee v0.6.0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20251202230838-ff82c1b0f217
	google.golang.org/grpc v1.79.3
	google.golang.org/protobuf v1.36.12
)

require golang.org/x/sys v0.39.0 // indirect

replace fusee.invalid/fusee => ../
