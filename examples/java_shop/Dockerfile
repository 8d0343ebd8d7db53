# From the repository's root:
#   make bundle java-examples
#   docker build -f examples/java_shop/Dockerfile -t java-shop:1 .
FROM eclipse-temurin:25-jre
COPY dist/fusee /opt/fusee
COPY examples/java_shop/target/shop.jar /opt/shop.jar
ENV PATH=/opt/fusee/bin:$PATH HOST=0.0.0.0
USER 10001:10001
EXPOSE 7001 7003 8000
CMD ["java", "-jar", "/opt/shop.jar"]
