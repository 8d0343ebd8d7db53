# The FUSEE_* variables add the directory, and the group or the server.
fusee:
  diagnostics:
    start-input-differs: ignore # The shop answers such an order with 409.
server:
  address: ${HOST:127.0.0.1}
  port: ${PORT:8000}
# The variable CHECKOUT_PAYMENTS_URL overrides this.
checkout.payments.url: http://127.0.0.1:8100
spring:
  jackson.deserialization.accept-float-as-int: false
  main.banner-mode: "off"
  mvc.problemdetails.enabled: true
