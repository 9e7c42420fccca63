module klogtest

go 1.21
