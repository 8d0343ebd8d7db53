module fusee.invalid/fusee/fuseeproto

go 1.27

require (
	fusee.invalid/fusee v0.7.0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
)

require golang.org/x/sys v0.51.0 // indirect

replace fusee.invalid/fusee => ../
