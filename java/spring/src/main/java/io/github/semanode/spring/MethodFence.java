package io.github.semanode.spring;

import java.lang.reflect.Method;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.NoSuchBeanDefinitionException;
import org.springframework.beans.factory.NoUniqueBeanDefinitionException;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.TransactionManagementConfigurer;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.StringUtils;

/**
 * Stores a method's token before the method runs: in the caller's transaction, or else in one that commits at once.
 *
 * <p>The method's own transactions cannot be left to do that. A read-only one cannot run the check, and a writing one
 * can roll the token back after an inner transaction has committed data.
 */
final class MethodFence {
    private final TransactionFence fence;
    private final TransactionTemplate transactions;

    /** Throws an exception that names the fix if the method's transaction manager cannot be fenced. */
    MethodFence(BeanFactory beans, LockedMethod method) {
        var attributes = new AnnotationTransactionAttributeSource(/* publicMethodsOnly= */ false);
        TransactionAttribute attribute = attributes.getTransactionAttribute(method.method(), method.beanClass());
        String qualifier = attribute == null ? null : attribute.getQualifier();
        fence = TransactionFence.of(findManager(beans, qualifier, method.beanClass()));
        transactions = new TransactionTemplate(fence.manager());
        if (attribute != null && suspendsCaller(attribute)) {
            transactions.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        } else if (listensAfterCompletion(method.method()) && !method.isAsync()) {
            throw new IllegalStateException("the listener would join a transaction that has completed: add"
                    + " @Transactional(propagation = REQUIRES_NEW) or @Async, or set fence = false");
        }
    }

    /** Runs a method for which the locks have just been added to {@link Locks#fenced}. */
    @Nullable
    Object call(List<HeldLock> locks, Work method) throws Throwable {
        transactions.executeWithoutResult(transaction -> storeTokens(transaction, locks));
        fence.afterEntry(locks);
        for (HeldLock lock : locks) {
            lock.hold().check(); // the token check can have waited for an earlier holder's transaction
        }
        return method.call();
    }

    private void storeTokens(TransactionStatus transaction, List<HeldLock> locks) {
        if (TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
            throw new IllegalTransactionStateException("@Locked cannot check its token in the caller's read-only"
                    + " transaction: call the method outside it, use REQUIRES_NEW, or set fence = false");
        }
        fence.enter(transaction, locks);
    }

    private static boolean listensAfterCompletion(Method method) {
        var listener = AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class);
        return listener != null && listener.phase() != TransactionPhase.BEFORE_COMMIT;
    }

    private static boolean suspendsCaller(TransactionAttribute attribute) {
        int propagation = attribute.getPropagationBehavior();
        return propagation == TransactionDefinition.PROPAGATION_REQUIRES_NEW
                || propagation == TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
    }

    /** Returns the manager that {@code @Transactional} uses. */
    private static TransactionManager findManager(BeanFactory beans, @Nullable String qualifier, Class<?> beanClass) {
        if (StringUtils.hasText(qualifier)) {
            return BeanFactoryAnnotationUtils.qualifiedBeanOfType(beans, TransactionManager.class, qualifier);
        }
        String classQualifier = BeanFactoryAnnotationUtils.getQualifierValue(beanClass);
        if (StringUtils.hasText(classQualifier)) {
            try {
                return BeanFactoryAnnotationUtils.qualifiedBeanOfType(beans, TransactionManager.class, classQualifier);
            } catch (NoSuchBeanDefinitionException expected) {
                // The qualifier only identifies the bean itself.
            }
        }
        var configurer =
                beans.getBeanProvider(TransactionManagementConfigurer.class).getIfUnique();
        if (configurer != null) {
            return configurer.annotationDrivenTransactionManager();
        }
        try {
            return beans.getBean(TransactionManager.class);
        } catch (NoUniqueBeanDefinitionException e) {
            throw new IllegalStateException(
                    "the application has several transaction managers: make one @Primary, or name it in @Transactional",
                    e);
        } catch (NoSuchBeanDefinitionException e) {
            throw new IllegalStateException(
                    "the application has no transaction manager: configure a database, or set fence = false", e);
        }
    }
}
