package io.github.semanode.spring;

import io.github.semanode.Sema;
import io.github.semanode.SemaTestNode;
import io.micrometer.observation.ObservationRegistry;
import java.util.Objects;
import java.util.Optional;
import org.springframework.aop.Advisor;
import org.springframework.aop.config.AopConfigUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.PropertyMapper;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadataProvider;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.context.annotation.Role;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.util.function.SingletonSupplier;

/**
 * Provides the {@link Sema} bean and the health indicator {@code sema}, and enables {@link Locked}. If the context has
 * a {@link SemaTestNode} bean, the client uses that node and ignores its properties.
 */
@AutoConfiguration
@EnableConfigurationProperties(SemaProperties.class)
@Import(SemaAutoConfiguration.ProxyRegistrar.class)
public final class SemaAutoConfiguration {
    SemaAutoConfiguration() {}

    @Bean
    @ConditionalOnMissingBean
    Sema sema(SemaProperties properties, ObjectProvider<SemaTestNode> testNode) {
        SemaTestNode node = testNode.getIfAvailable();
        if (node != null) {
            return node.client();
        }
        Sema.Builder builder = Sema.builder();
        PropertyMapper map = PropertyMapper.get();
        map.from(properties.endpoints()).to(builder::endpoints);
        map.from(properties.ca()).to(builder::ca);
        map.from(properties.certificate())
                .to(file -> builder.certificate(file, Objects.requireNonNullElse(properties.key(), file)));
        map.from(properties.serverName()).to(builder::serverName);
        map.from(properties.tokenFile()).to(builder::tokenFile);
        return builder.build();
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static LockedMethods semaLockedMethods(ConfigurableListableBeanFactory beans, Environment environment) {
        return new LockedMethods(beans, environment);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor semaLockAdvisor(LockedMethods methods, ObjectProvider<ObservationRegistry> registries) {
        var observations = SingletonSupplier.of(() -> registries.getIfUnique(() -> ObservationRegistry.NOOP));
        var pointcut = new AnnotationMatchingPointcut(null, Locked.class, /* checkInherited= */ true);
        var advisor = new DefaultPointcutAdvisor(pointcut, new LockInterceptor(methods, observations::obtain));
        advisor.setOrder(Ordered.LOWEST_PRECEDENCE - 1); // directly outside @Transactional
        return advisor;
    }

    /** Enables proxies even if the application has turned off those of Spring Boot. Otherwise nothing would lock. */
    static final class ProxyRegistrar implements ImportBeanDefinitionRegistrar {
        @Override
        public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
            AopConfigUtils.registerAutoProxyCreatorIfNecessary(registry);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(DataSourceTransactionManager.class)
    static final class FencingConfiguration {
        private FencingConfiguration() {}

        @Bean
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        static FencingPostProcessor semaFencingPostProcessor(Environment environment) {
            return new FencingPostProcessor(environment);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(DataSourcePoolMetadataProvider.class)
    static final class PoolMetadataConfiguration {
        private PoolMetadataConfiguration() {}

        @Bean
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        static PoolMetadataPostProcessor semaPoolMetadataPostProcessor() {
            return new PoolMetadataPostProcessor();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(HealthIndicator.class)
    static final class HealthConfiguration {
        @Bean
        @ConditionalOnEnabledHealthIndicator("sema")
        @ConditionalOnMissingBean(name = "semaHealthIndicator")
        HealthIndicator semaHealthIndicator(Sema sema, SemaProperties properties, LockedMethods methods) {
            Optional<String> configured = Optional.ofNullable(properties.healthLock());
            return new SemaHealthIndicator(
                    sema, () -> configured.or(methods::findConstantName).orElse("health"));
        }
    }
}
